import { Reloadable } from "../base/reloadable.ts";
import { printable } from "../base/sanitize.ts";
import { stderr } from "../telemetry/output.ts";

/**
 * Reloads credentials after their files have changed, for a command that runs long enough to see a
 * renewal. If `read` throws, the cause is printed once, and the command continues.
 */
export function watchCredentials<Value>(
  initial: Value,
  paths: readonly (string | undefined)[],
  read: (previous: Value) => Value,
): Reloadable<Value> {
  const files = new Reloadable(initial, {
    paths: () => paths,
    read,
    onError: (error) => {
      warnReloadFailed((error as Error).message);
    },
  });
  files.watch();
  return files;
}

/** A logger for the SDK that prints only why it did not load changed credentials. */
export const RENEWAL_LOGGER = {
  info: (): void => undefined,
  warn: (message: string, { why }: Readonly<Record<string, unknown>> = {}): void => {
    if (message.startsWith("could not reload the credentials")) warnReloadFailed(String(why));
  },
};

function warnReloadFailed(why: string): void {
  stderr.write(`${printable(why).replace(/\.$/, "")}. The previous credentials stay in use.\n`);
}
