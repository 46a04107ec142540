import {
  chmodSync,
  chownSync,
  closeSync,
  fchmodSync,
  lstatSync,
  mkdirSync,
  openSync,
  realpathSync,
  renameSync,
  rmdirSync,
  rmSync,
  statSync,
  unlinkSync,
  writeFileSync,
} from "node:fs";
import { dirname, join } from "node:path";

import { describeFileError } from "../../base/files.ts";
import { CommandError, EXIT } from "../common/exit.ts";

/** A file or directory to create. */
export interface Entry {
  /** The path, relative to the setup's directory. */
  readonly path: string;
  /** The content of a file, or undefined for a directory. */
  readonly text?: string;
  /** True if only the owner may read it. */
  readonly isPrivate?: boolean;
}

const SIGNALS = ["SIGINT", "SIGTERM", "SIGHUP"] as const;

/**
 * Creates all entries, in order, or none of them. `directory` is absolute and is created if it is
 * missing. Throws a `CommandError` if any entry exists or a write fails.
 */
export function writeSetup(directory: string, entries: readonly Entry[]): void {
  const created: Entry[] = [];
  let path = directory;
  // A signal with a listener cannot interrupt synchronous code.
  function ignore(): void {
    return undefined;
  }
  for (const signal of SIGNALS) process.on(signal, ignore);
  try {
    const parents = missingDirectories(directory);
    refuseExisting(directory, entries);
    const absoluteEntries = entries.map((entry) => ({
      ...entry,
      path: join(directory, entry.path),
    }));
    for (const entry of [...parents, ...absoluteEntries]) {
      path = entry.path;
      create(entry, () => created.push(entry));
    }
  } catch (error) {
    if (error instanceof CommandError) throw error;
    throw new CommandError(
      EXIT.failed,
      `Cannot write ${path} ${describeFileError(error)}. ${undo(created)}`,
    );
  } finally {
    for (const signal of SIGNALS) process.off(signal, ignore);
  }
}

/** Replaces a file's content atomically, and keeps its owner, its mode and any link to it. */
export function replaceFile(path: string, text: string): void {
  const target = realpathSync(path);
  const next = `${target}.${process.pid}.new`;
  try {
    const { mode, uid, gid } = statSync(target);
    writeFileSync(next, text, { flag: "wx", mode: 0o600, flush: true });
    if (process.geteuid?.() === 0) chownSync(next, uid, gid);
    chmodSync(next, mode);
    renameSync(next, target);
  } catch (error) {
    rmSync(next, { force: true });
    throw new CommandError(
      EXIT.failed,
      `Cannot write ${path} ${describeFileError(error)}. Correct that, and run the command again.`,
    );
  }
}

/** Returns the directories to create so that `path` exists, outermost first. */
function missingDirectories(path: string): Entry[] {
  if (!exists(path)) return [...missingDirectories(dirname(path)), { path }];
  if (statSync(path, { throwIfNoEntry: false })?.isDirectory() === true) return [];
  throw new CommandError(
    EXIT.failed,
    `Cannot use ${path}: it is not a directory. Nothing was written.`,
  );
}

function refuseExisting(directory: string, entries: readonly Entry[]): void {
  // A directory is an entry too, so nothing is written through one that is a symbolic link.
  const existingPaths = entries
    .map(({ path }) => path)
    .filter((path) => dirname(path) === "." && exists(join(directory, path)));
  if (existingPaths.length > 0) {
    throw new CommandError(
      EXIT.failed,
      `Cannot write a setup to ${directory}: it already contains ${existingPaths.join(", ")}. ` +
        "Nothing was written. Choose another directory.",
    );
  }
}

/** True also for a symbolic link whose target is missing. */
function exists(path: string): boolean {
  return lstatSync(path, { throwIfNoEntry: false }) !== undefined;
}

/** Creates an entry exclusively, and then sets its mode again, because the umask has reduced it. */
function create({ path, text, isPrivate = false }: Entry, onCreated: () => void): void {
  if (text === undefined) {
    const mode = isPrivate ? 0o700 : 0o755;
    mkdirSync(path, mode);
    onCreated();
    chmodSync(path, mode);
    return;
  }
  const mode = isPrivate ? 0o600 : 0o644;
  const file = openSync(path, "wx", mode);
  onCreated();
  try {
    fchmodSync(file, mode);
    writeFileSync(file, text);
  } finally {
    closeSync(file);
  }
}

/** Removes the created entries, and returns a sentence about the result. */
function undo(created: readonly Entry[]): string {
  const leftovers: string[] = [];
  for (const { path, text } of created.toReversed()) {
    try {
      (text === undefined ? rmdirSync : unlinkSync)(path);
    } catch {
      leftovers.push(path);
    }
  }
  return leftovers.length === 0
    ? "Nothing was written."
    : `Remove these by hand: ${leftovers.join(", ")}`;
}
