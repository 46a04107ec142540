// Downloads go to a staging folder and are then renamed into place. So an interrupted download
// leaves nothing half installed, and two launchers can run at once without a lock.

import { spawnSync } from "node:child_process";
import { mkdirSync, readdirSync, renameSync, rmSync } from "node:fs";
import { dirname, join } from "node:path";
import { fileURLToPath } from "node:url";

export const ROOT = fileURLToPath(new URL("../..", import.meta.url));

const STAGING = join(ROOT, "dist/staging");
const STEP_TIMEOUT_MS = 30 * 60_000;

/**
 * Calls `work` with an empty folder in the clone, and then removes the folder.
 *
 * @param {(folder: string) => void} work
 */
export function withStagingFolder(work) {
  mkdirSync(STAGING, { recursive: true });
  for (const pid of readdirSync(STAGING)) {
    if (!isOtherProcess(Number(pid))) discard(join(STAGING, pid));
  }
  const folder = join(STAGING, String(process.pid));
  mkdirSync(folder);
  try {
    work(folder);
  } finally {
    discard(folder);
  }
}

/**
 * Renames `from`, unless `to` is a folder with contents.
 *
 * @param {string} from
 * @param {string} to
 */
export function moveUnlessPresent(from, to) {
  mkdirSync(dirname(to), { recursive: true });
  try {
    renameSync(from, to);
  } catch (error) {
    const { code } = /** @type {NodeJS.ErrnoException} */ (error);
    if (code !== "ENOTEMPTY" && code !== "EEXIST") throw error;
  }
}

/**
 * Runs a program, and throws if it fails. Its output goes to stderr, because stdout belongs to the
 * launched entry. With `capture`, its standard output is returned instead.
 *
 * @param {string} program
 * @param {string[]} args
 * @param {{ cwd?: string, env?: NodeJS.ProcessEnv, capture?: boolean }} [options]
 */
export function runStep(program, args, { cwd = ROOT, env, capture = false } = {}) {
  const { error, status, signal, stdout } = spawnSync(program, args, {
    cwd,
    env: { ...process.env, ...env },
    stdio: ["ignore", capture ? "pipe" : 2, 2],
    encoding: "utf8",
    timeout: STEP_TIMEOUT_MS,
  });
  if (status === 0) return capture ? stdout : "";
  throw new Error(error?.message ?? `${program} ended with ${String(status ?? signal)}`);
}

/** @param {string} line */
export function report(line) {
  process.stderr.write(`${line}\n`);
}

/** @param {unknown} error */
export function messageOf(error) {
  return error instanceof Error ? error.message : String(error);
}

/** @param {number} pid */
function isOtherProcess(pid) {
  try {
    return pid !== process.pid && process.kill(pid, 0);
  } catch {
    return false;
  }
}

/** @param {string} folder */
function discard(folder) {
  try {
    rmSync(folder, { recursive: true, force: true });
  } catch {
    // The package manager of a killed launcher may still write here. A later run removes the rest.
  }
}
