import type { Clock } from "../../base/clock.js";
import type { Revision } from "../../session/revision.js";
import { clientKey, type WatcherIdentity } from "../stream/watcher-types.js";

/*
 * Tracks the SDK clients that recently sent a Sync to this authority instance, for ListWatchers. A
 * client may send each Sync to a different authority instance. In this file, identifiers use
 * "instance" for an SDK client.
 *
 * A client reports its own id, so a caller could invent a new one for every Sync. A caller that
 * exceeds its limit therefore evicts one of its own clients: the least recently seen one without a
 * stream, so that invented clients are evicted before real ones.
 */

/** The maximum number of tracked clients, which matches the default limit on watchers. */
const INSTANCES_MAX = 10_000;

/** The maximum per caller, so that one caller that invents ids cannot fill the table. */
const INSTANCES_PER_CALLER_MAX = 2500;

/** How long a client is tracked after its last Sync, in ms. */
const SILENT_MS_MAX = 60_000;

/** The data that a Sync reports about the client that sent it. */
export interface SyncReport {
  readonly identity: WatcherIdentity;
  readonly position: readonly Revision[];
  /** True if any of the client's call sites accepts stale results. */
  readonly staleAllowed: boolean;
  /** The number of stale results that the client has accepted since its last Sync. */
  readonly staleAccepts: number;
}

/** An SDK client that sent a Sync to this authority instance within the last minute. */
export interface SyncClient extends SyncReport {
  readonly lastSyncAgeMs: number;
}

interface Seen extends SyncReport {
  readonly atMs: number;
}

/** One caller's clients by key, least recently seen first. */
type Instances = Map<string, Seen>;

/** Tracks the SDK clients that sent a Sync within the last minute. */
export class SyncClientRegistry {
  readonly #clock: Clock;
  readonly #isStreaming: (key: string) => boolean;
  readonly #callers = new Map<string, Instances>();
  #size = 0;

  /** `isStreaming` receives a client's `clientKey`. */
  constructor(clock: Clock, isStreaming: (key: string) => boolean) {
    this.#clock = clock;
    this.#isStreaming = isStreaming;
  }

  /** Records a successful Sync. */
  record(report: SyncReport): void {
    const { caller } = report.identity;
    const key = clientKey(report.identity);
    const own = this.#callers.get(caller) ?? new Map<string, Seen>();
    this.#callers.set(caller, own);
    const before = own.get(key);
    this.#delete(own, key);
    own.set(key, {
      ...report,
      // The counts are untrusted, so cap their sum at a safe integer.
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

  /** Lists the clients of the last minute, each caller's least recently seen first. */
  list(): readonly SyncClient[] {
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

  /** Evicts the least recently seen client, preferring one that has no stream. */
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
