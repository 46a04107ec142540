/*
 * Linux discards a signal to process 1 of a container unless the process handles it. Call one of
 * these functions before loading large modules. In any other process, they do nothing.
 */

const STOP_SIGNALS = ["SIGINT", "SIGTERM"] as const;

/** The child inherits the descriptors below this number, for paths such as /dev/fd/3. */
const DESCRIPTORS = 64;

/**
 * Exits on a signal that has no other listener. A server uses this and stays process 1, because a
 * second process would run its preloaded agents twice, with their ports and their memory.
 */
export function exitOnUnhandledSignals(): void {
  if (process.pid !== 1) return;
  for (const signal of STOP_SIGNALS) {
    process.on(signal, () => {
      if (process.listenerCount(signal) === 1) process.exit(statusOf(signal));
    });
  }
}

/**
 * Runs the same command line as a child, forwards signals, and exits with the child's status. A
 * command needs this, because no listener can run while it blocks on a terminal or a pipe.
 */
export async function leaveProcessOne(): Promise<void> {
  if (process.pid !== 1) return;
  for (const signal of [...STOP_SIGNALS, "SIGHUP"] as const) {
    process.on(signal, () => child.kill(signal));
  }
  // This process must not open a debugger (S-30).
  process.on("SIGUSR1", () => undefined);

  const { existsSync } = process.getBuiltinModule("node:fs");
  const { spawn } = process.getBuiltinModule("node:child_process");
  const child = spawn(process.execPath, [...process.execArgv, "--", ...process.argv.slice(1)], {
    stdio: Array.from({ length: DESCRIPTORS }, (_, fd) =>
      fd <= 2 || existsSync(`/dev/fd/${fd}`) ? fd : "ignore",
    ),
    // In the terminal's process group, the child would receive each Ctrl-C twice.
    detached: true,
  });
  await new Promise<never>(() => {
    child.on("exit", (code, signal) => process.exit(signal === null ? code : statusOf(signal)));
  });
}

function statusOf(signal: NodeJS.Signals): number {
  return 128 + process.getBuiltinModule("node:os").constants.signals[signal];
}
