export function messageOf(error: unknown): string {
  return error instanceof Error ? error.message : String(error);
}

/**
 * Runs a command and exits: with 0 if it returned true, otherwise with `process.exitCode` or 1. A
 * signal also ends its child processes.
 */
export async function runCommand(main: () => Promise<boolean>): Promise<void> {
  for (const signal of ["SIGINT", "SIGTERM", "SIGHUP"]) process.on(signal, () => process.exit(130));
  const isOk = await main().catch((error: unknown) => {
    console.error(messageOf(error));
    return false;
  });
  process.stdout.write("", () => process.exit(isOk ? 0 : (process.exitCode ?? 1)));
}
