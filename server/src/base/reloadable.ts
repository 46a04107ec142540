import { statSync } from "node:fs";

import { systemClock } from "./clock.js";

/** A running file watch. Stopping it twice has no effect. */
export interface FileWatch {
  stop(): void;
}

/** The time for which the files must be unchanged before a change is reported. */
const SETTLE_MS = 250;

/**
 * Polls files and calls `onChange` when any of them has changed. `paths` is iterated again at every
 * poll. Polling never keeps the process alive.
 *
 * File system notifications would be faster, but they follow an inode. They miss a file that is
 * replaced by a rename, or a symlink that is repointed, as Kubernetes does with mounted secrets.
 * Node's `watchFile` misses changes that happen before its first poll.
 *
 * A file that is written in place is briefly incomplete, and a truncated list of callers can still
 * be valid. So a change is reported only after two polls 250 ms apart have seen the same state, and
 * only once for all files.
 */
export function watchFiles(
  paths: Iterable<string>,
  intervalMs: number,
  onChange: () => void,
): FileWatch {
  let reported = stateOf(paths);
  let seen = reported;
  let timer = systemClock.setTimer(intervalMs, look);

  function look(): void {
    const now = stateOf(paths);
    const isSettled = now === seen;
    const hasChanged = isSettled && now !== reported;
    seen = now;
    if (isSettled) reported = now;
    timer = systemClock.setTimer(isSettled ? intervalMs : SETTLE_MS, look);
    if (hasChanged) onChange();
  }

  return {
    stop: () => {
      timer.cancel();
    },
  };
}

/** Returns a fingerprint that changes when any of the files is written to or replaced. */
export function stateOf(paths: Iterable<string>): string {
  const states = [...paths].map((path) => {
    try {
      const { ino, size, ctimeMs } = statSync(path);
      return `${ino} ${size} ${ctimeMs}`;
    } catch {
      // The code that reads the file reports the error.
      return "";
    }
  });
  return states.join("\n");
}
