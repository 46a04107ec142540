// A process that does nothing, with Node's default signal handling.

process.stdout.write("idle\n");
setInterval(() => undefined, 1000);
