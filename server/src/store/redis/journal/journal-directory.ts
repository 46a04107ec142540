import { mkdir, open, readdir, readFile, rename, rm, stat, writeFile } from "node:fs/promises";
import { dirname, join, resolve as resolvePath } from "node:path";

import { systemClock } from "../../../base/clock.ts";
import { syncDirectory } from "../../../base/files.ts";
import { randomBase62 } from "../../../base/random.ts";
import {
  eventsOf,
  type JournalEvent,
  type JournalState,
  mergeStates,
  NO_STATE,
  SEGMENT_BYTES,
  type SegmentSummary,
  summarize,
} from "./segment.ts";

/*
 * Reads and maintains the files of a revocation journal:
 *
 *   <namespace>.<creation time>-<random>.journal   a segment
 *   <namespace>.<name>.incomplete                  marks a loss; its modification time says when
 *   <namespace>.voter-<name>.json                  a voter's highest votes
 *
 * Each segment has one writer and a unique name, so instances can share a directory without locks.
 * A marker is an empty file, which can usually be created even on a full disk.
 */

/** The time after which a file operation counts as failed, in ms. */
const OPERATION_MAX_MS = 10_000;

/** No writer produces a larger segment, so a larger file is not read. */
const SEGMENT_BYTES_MAX = 16 * SEGMENT_BYTES;

const FILE_NAME = /^(?:(\d+)-\w+\.journal|\w+\.incomplete)$/;

/** A segment as the latest scan found it. */
export interface Segment extends SegmentSummary {
  readonly name: string;
  readonly bytes: number;
  readonly createdMs: number;
}

export interface JournalScan {
  /** The readable segments, oldest first. */
  readonly segments: readonly Segment[];
  /** The names of the segments that cannot be read. */
  readonly unreadable: readonly string[];
  /** The time of the loss that each marker records, by file name. */
  readonly markers: ReadonlyMap<string, number>;
  readonly state: JournalState;
}

/** Returns the code of a file system error, such as ENOSPC. */
export function codeOf(error: unknown): string {
  const code: unknown = error instanceof Error ? Reflect.get(error, "code") : undefined;
  return typeof code === "string" ? code : "UNKNOWN";
}

/** The files of one namespace in a journal directory. */
export class JournalDirectory {
  readonly path: string;
  readonly #prefix: string;
  /** For each partition, the segments that `lastRevisions` has yet to read. */
  readonly #unlisted: Set<string>[] = [];
  #segments = new Map<string, Segment>();
  #scanning: Promise<JournalScan> | undefined;
  #queue: Promise<unknown> = Promise.resolve();
  /** The number of operations that have timed out and are still pending. */
  #overdue = 0;

  constructor(path: string, namespace: string) {
    this.path = path;
    this.#prefix = `${namespace.slice(0, -1)}.`;
  }

  /** Returns an unused name for a segment. */
  segmentName(nowMs: number): string {
    return `${this.#prefix}${nowMs}-${randomBase62(8)}.journal`;
  }

  markerName(name: string): string {
    return `${this.#prefix}${name}.incomplete`;
  }

  voteName(voter: number): string {
    return `${this.#prefix}voter-${voter}.json`;
  }

  /** Lists the files, and reads the segments that changed. Concurrent callers share one scan. */
  async scan(): Promise<JournalScan> {
    this.#scanning ??= this.#scanNow().finally(() => {
      this.#scanning = undefined;
    });
    return await this.#scanning;
  }

  /** Reads a partition's events from a segment, skipping the first `start` lines. */
  async events(
    { name, lines }: Segment,
    partition: number,
    start: number,
  ): Promise<readonly JournalEvent[]> {
    return eventsOf(await this.read(name), partition, [start, lines]);
  }

  /**
   * Lists the revisions that no pull may have verified before an instance stopped: a partition's last
   * events, and its highest revisions in each segment. Later calls cover only the segments that the
   * first could not read.
   */
  async lastRevisions(scan: JournalScan, partition: number): Promise<Segment["latest"]> {
    const names = [...scan.segments.map(({ name }) => name), ...scan.unreadable];
    const unlisted = (this.#unlisted[partition] ??= new Set(names));
    function latestOf({ name, latest }: Segment): Segment["latest"] {
      return latest.filter((revision) => revision.partition === partition && unlisted.has(name));
    }
    const segments = scan.segments.filter((each) => latestOf(each).length > 0);
    const highest = segments.flatMap(latestOf);
    const events = await Promise.all(
      segments.slice(-2).map((each) => this.events(each, partition, 0)),
    );
    for (const { name } of scan.segments) unlisted.delete(name);
    const last = events.flat().map(({ revision, atMs }) => ({ ...revision, atMs }));
    return [...last.slice(-500), ...highest.slice(-500)];
  }

  /** Creates the directory durably, unless it exists. */
  async create(): Promise<void> {
    const path = resolvePath(this.path);
    const outermost = await mkdir(path, { recursive: true, mode: 0o750 });
    if (outermost === undefined) return;
    for (let each = path; each.startsWith(outermost); each = dirname(each)) {
      await syncDirectory(dirname(each));
    }
  }

  /** Creates a marker for a loss at `atMs`, or moves its time forward, and flushes it to disk. */
  async mark(name: string, atMs: number): Promise<void> {
    await this.#run(name, async (path) => {
      const latestMs = Math.max(atMs, (await stat(path).catch(() => undefined))?.mtimeMs ?? 0);
      // Truncating the file would set its time to the present, which another instance could keep.
      const file = await open(path, "a", 0o640);
      try {
        await file.utimes(new Date(latestMs), new Date(latestMs));
        await file.sync();
      } finally {
        await file.close();
      }
      await syncDirectory(this.path);
    });
  }

  async read(name: string): Promise<string> {
    return await this.#run(name, (path) => readFile(path, "utf8"));
  }

  /** Replaces a file atomically, and flushes it to disk. */
  async replace(name: string, text: string): Promise<void> {
    await this.#run(name, async (path) => {
      await writeFile(`${path}.new`, text, { mode: 0o640, flush: true });
      await rename(`${path}.new`, path);
      await syncDirectory(this.path);
    });
  }

  /** True if the file exists. Creates the directory again if it was deleted. */
  async has(name: string): Promise<boolean> {
    return await this.#run(name, async (path) => {
      await this.create();
      return (await stat(path).catch(codeOf)) !== "ENOENT";
    });
  }

  /** Deletes a file, if it exists. */
  async remove(name: string): Promise<void> {
    await this.#run(name, (path) => rm(path, { force: true }));
  }

  async #scanNow(): Promise<JournalScan> {
    const segments = new Map<string, Segment>();
    const markers = new Map<string, number>();
    const unreadable: string[] = [];
    for (const name of (await this.#run(".", (path) => readdir(path))).sort()) {
      const match =
        name.startsWith(this.#prefix) && FILE_NAME.exec(name.slice(this.#prefix.length));
      if (match === false || match === null) continue;
      try {
        const { size, mtimeMs } = await this.#run(name, (path) => stat(path));
        if (match[1] === undefined) markers.set(name, Math.round(mtimeMs));
        else if (size > SEGMENT_BYTES_MAX) unreadable.push(name);
        else segments.set(name, await this.#segment(name, size, Number(match[1])));
      } catch (error) {
        // Another instance may have deleted an expired file.
        if (codeOf(error) !== "ENOENT") unreadable.push(name);
      }
    }
    this.#segments = segments;
    const state = [...segments.values()].map((each) => each.state).reduce(mergeStates, NO_STATE);
    return { segments: [...segments.values()], unreadable, markers, state };
  }

  async #segment(name: string, bytes: number, createdMs: number): Promise<Segment> {
    const known = this.#segments.get(name);
    if (known?.bytes === bytes) return known;
    return { ...summarize(await this.read(name)), name, bytes, createdMs };
  }

  /**
   * Runs one file operation at a time, with a timeout. A hung disk therefore occupies only one of
   * Node's four worker threads, which also resolve the host name of Redis.
   */
  async #run<Result>(name: string, operation: (path: string) => Promise<Result>): Promise<Result> {
    if (this.#overdue > 0) throw timedOut();
    const running = this.#queue.then(() => operation(join(this.path, name)));
    return await new Promise((resolve, reject) => {
      let isOverdue = false;
      const timer = systemClock.setTimer(OPERATION_MAX_MS, () => {
        isOverdue = true;
        this.#overdue += 1;
        reject(timedOut());
      });
      this.#queue = running.then(resolve, reject).finally(() => {
        timer.cancel();
        if (isOverdue) this.#overdue -= 1;
      });
    });
  }
}

function timedOut(): Error {
  return Object.assign(new Error("The journal's disk does not respond"), { code: "ETIMEDOUT" });
}
