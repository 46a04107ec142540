import { type FileWatch, watchFiles } from "../base/reloadable.js";
import { printable } from "../base/sanitize.js";
import { stderr } from "../telemetry/output.js";

const POLL_MS = 1000;

/**
 * Calls `reload` after the files have changed, for a command that runs long enough to see a
 * renewal. If it throws, the cause is printed once, and the command continues.
 */
export function onRenewal(paths: readonly (string | undefined)[], reload: () => void): FileWatch {
  const named = paths.filter((path) => path !== undefined);
  if (named.length === 0) return { stop: () => undefined };
  return watchFiles(named, POLL_MS, () => {
    try {
      reload();
    } catch (error) {
      warnOfRenewal((error as Error).message);
    }
  });
}

/** A logger for the SDK that prints only why it did not load changed credentials. */
export const RENEWAL_LOGGER = {
  info: (): void => undefined,
  warn: (message: string, { why }: Readonly<Record<string, unknown>> = {}): void => {
    if (message.startsWith("could not reload the credentials")) warnOfRenewal(String(why));
  },
};

function warnOfRenewal(why: string): void {
  stderr.write(`${printable(why).replace(/\.$/, "")}. The previous credentials stay in use.\n`);
}
