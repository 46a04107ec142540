import { statSync } from "node:fs";

import { systemClock } from "./clock.js";

/** Stops watching. Stopping twice does nothing. */
export interface FileWatch {
  stop(): void;
}

/** The time for which files must have been left alone before they are read. */
const SETTLE_MS = 250;

/**
 * Calls back when one of some files has changed. It goes through `paths` at every interval.
 *
 * Notices of the operating system are quicker, but they follow an inode: a file
 * that is replaced by renaming, or a symbolic link that is turned, as Kubernetes
 * does with mounted secrets, is lost to them. Node's own `watchFile` forgets what
 * changes before its first look. Looking never keeps the process alive.
 *
 * A file that is written in place is empty or half of itself for a moment, and half
 * a list of callers is a list of callers. So a change is told of only when two looks
 * a quarter of a second apart have seen the same, and once for all of the files.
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

/** Returns a text that differs once a file has been written to or replaced. */
export function stateOf(paths: Iterable<string>): string {
  const states = [...paths].map((path) => {
    try {
      const { ino, size, ctimeMs } = statSync(path);
      return `${ino} ${size} ${ctimeMs}`;
    } catch {
      // The reason is told by whoever reads the file.
      return "";
    }
  });
  return states.join("\n");
}
