import type { Clock } from "../../base/clock.js";
import type { Revision } from "../../session/revision.js";
import { instanceKey, type WatcherIdentity } from "../stream/watcher-state.js";

/*
 * Remembers the instances that synced with this replica, for operators. A Sync may go to any
 * replica.
 *
 * The id of an instance is what it says itself, and a caller can say a new one with each Sync.
 * So an instance displaces one of its own caller: the longest silent without a stream, so that
 * what is invented goes before what is there.
 */

/** The most instances that are remembered, as many as there may be watchers. */
const INSTANCES_MAX = 10_000;

/** The most of one caller: four that invent instances leave room for the others. */
const INSTANCES_PER_CALLER_MAX = 2500;

/** The time that a silent instance is remembered, in ms: some twenty Syncs at the largest usual bound. */
const SILENT_MS_MAX = 60_000;

/** The facts that one Sync tells of its sender. */
export interface SyncReport {
  readonly identity: WatcherIdentity;
  readonly position: readonly Revision[];
  /** True if any of its call sites accepts stale answers. */
  readonly staleAllowed: boolean;
  /** The stale answers that it has accepted since its last Sync. */
  readonly staleAccepts: number;
}

/** An instance that synced with this replica within the last minute. */
export interface SyncedInstance extends SyncReport {
  readonly lastSyncAgeMs: number;
}

interface Seen extends SyncReport {
  readonly atMs: number;
}

/** The instances of one caller by key, in the order of the last Sync: the longest silent first. */
type Instances = Map<string, Seen>;

/** Holds the instances of the last minute. */
export class SyncedInstances {
  readonly #clock: Clock;
  readonly #isStreaming: (key: string) => boolean;
  readonly #callers = new Map<string, Instances>();
  #size = 0;

  /** `isStreaming` is asked with the key of an instance. */
  constructor(clock: Clock, isStreaming: (key: string) => boolean) {
    this.#clock = clock;
    this.#isStreaming = isStreaming;
  }

  /** Notes a Sync that was answered. */
  note(report: SyncReport): void {
    const { caller } = report.identity;
    const key = instanceKey(report.identity);
    const own = this.#callers.get(caller) ?? new Map<string, Seen>();
    this.#callers.set(caller, own);
    const before = own.get(key);
    this.#delete(own, key);
    own.set(key, {
      ...report,
      // A sum of what callers say stays a number that can be told.
      staleAccepts: Math.min(
        report.staleAccepts + (before?.staleAccepts ?? 0),
        Number.MAX_SAFE_INTEGER,
      ),
      atMs: this.#clock.monotonicMs(),
    });
    this.#size += 1;
    if (before === undefined) this.#forgetSilent();
    if (own.size > INSTANCES_PER_CALLER_MAX) this.#forgetOne(own);
    else if (this.#size > INSTANCES_MAX) this.#forgetOne(this.#largest(own));
  }

  /** Lists the instances of the last minute, the longest silent of each caller first. */
  list(): readonly SyncedInstance[] {
    const nowMs = this.#clock.monotonicMs();
    this.#forgetSilent();
    return [...this.#callers.values()].flatMap((instances) =>
      [...instances.values()].map(({ atMs, ...report }) => ({
        ...report,
        lastSyncAgeMs: nowMs - atMs,
      })),
    );
  }

  #forgetSilent(): void {
    const nowMs = this.#clock.monotonicMs();
    for (const [caller, instances] of this.#callers) {
      for (const [key, { atMs }] of instances) {
        if (nowMs - atMs <= SILENT_MS_MAX) break;
        this.#delete(instances, key);
      }
      if (instances.size === 0) this.#callers.delete(caller);
    }
  }

  #largest(own: Instances): Instances {
    let largest = own;
    for (const instances of this.#callers.values()) {
      if (instances.size > largest.size) largest = instances;
    }
    return largest;
  }

  /** Forgets the longest silent without a stream, or the longest silent where all have one. */
  #forgetOne(instances: Instances): void {
    let forgotten: string | undefined;
    for (const key of instances.keys()) {
      forgotten ??= key;
      if (!this.#isStreaming(key)) {
        forgotten = key;
        break;
      }
    }
    if (forgotten !== undefined) this.#delete(instances, forgotten);
  }

  #delete(instances: Instances, key: string): void {
    if (instances.delete(key)) this.#size -= 1;
  }
}
