const SIGNALS = ["SIGINT", "SIGTERM", "SIGHUP"] as const;

const cleanUps = new Set<() => void>();
let isListening = false;

/**
 * Runs `cleanUp` when this process exits, also on a signal other than SIGKILL, and before the
 * clean-ups that were added earlier. Returns a function that cancels it.
 */
export function onExit(cleanUp: () => void): () => void {
  if (!isListening) {
    isListening = true;
    process.once("exit", () => {
      for (const each of [...cleanUps].reverse()) each();
    });
    for (const signal of SIGNALS) process.prependListener(signal, exitOnSignal);
  }
  cleanUps.add(cleanUp);
  return () => cleanUps.delete(cleanUp);
}

/** Does what Node does without a listener, but runs the `exit` listeners first. */
function exitOnSignal(signal: NodeJS.Signals): void {
  // Another listener decides when to exit. Vitest can load this module twice, hence the name.
  if (process.listeners(signal).some(({ name }) => name !== exitOnSignal.name)) return;
  // Vitest disables `process.exit` in its workers.
  process.emit("exit", 1);
  process.removeAllListeners(signal).kill(process.pid, signal);
}
