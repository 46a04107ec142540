// On a signal, Vitest exits without stopping its workers, whose servers would keep running. This
// file runs before each test file.
if (process.listenerCount("disconnect") === 0) {
  process.once("disconnect", () => process.kill(process.pid, "SIGTERM"));
}
