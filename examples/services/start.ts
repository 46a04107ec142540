// Runs Redis, the authority and all programs on one machine. In production, your platform does this.

import { type ChildProcess, spawn } from "node:child_process";
import { once } from "node:events";

import { PROGRAMS } from "./programs.ts";
import { COATCHECK, writeSetup } from "./setup.ts";

/** Longer than the authority's own limit for its shutdown. */
const KILL_AFTER_MS = 30_000;

const children: ChildProcess[] = [];
const { promise: stopping, resolve: stop } = Promise.withResolvers<unknown>();

function start(command: string, args: string[], ipc: "ipc" | "ignore" = "ignore"): ChildProcess {
  // `detached` keeps Ctrl-C from reaching all processes at once, so that they stop in order.
  const child = spawn(command, args, { detached: true, stdio: ["ignore", 1, 2, ipc] });
  function fail(cause: string): void {
    process.stderr.write(`${command} ${args.join(" ")} failed: ${cause}\n`);
    process.exitCode = 1;
    stop(cause);
  }
  child.on("error", ({ message }) => {
    fail(message);
  });
  child.on("exit", (code, signal) => {
    if (code !== 0 && signal !== "SIGTERM") fail(String(signal ?? code));
  });
  children.unshift(child);
  return child;
}

writeSetup(process.argv.slice(2));
for (const signal of ["SIGTERM", "SIGINT", "SIGHUP"]) process.on(signal, stop);

start("redis-server", ["setup/redis.conf", "--loglevel", "warning"]);
start(COATCHECK, ["serve", "--env", "setup/authority-1.env"]);
const started = Object.keys(PROGRAMS)
  .toReversed()
  .map((name) => {
    const args = [`--env-file=setup/${name}.env`, "--import=./telemetry.ts", `${name}.ts`];
    return once(start(process.execPath, args, "ipc"), "message");
  });
if (Array.isArray(await Promise.race([Promise.all(started), stopping]))) {
  process.stdout.write(`Ready: https://localhost:${PROGRAMS.gateway.port}\n`);
}

await stopping;
for (const child of children) {
  if (!child.kill("SIGTERM")) continue;
  setTimeout(() => child.kill("SIGKILL"), KILL_AFTER_MS).unref();
  await once(child, "exit");
}
