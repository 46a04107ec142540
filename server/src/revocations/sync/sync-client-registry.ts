import type { Clock } from "../../base/clock.ts";
import type { Revision } from "../../session/revision.ts";
import { clientKey, type WatcherIdentity } from "../stream/watcher-types.ts";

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
const CLIENTS_MAX = 10_000;

/** The maximum per caller, so that one caller that invents ids cannot fill the table. */
const CLIENTS_PER_CALLER_MAX = 5000;

/** The clients that one eviction checks for a stream. In a large fleet, every Sync evicts one. */
const EVICTION_CHECKS_MAX = 32;

/** How long a client is tracked after its last Sync, in ms. */
const IDLE_MS_MAX = 60_000;

/** The data that a Sync reports about the client that sent it. */
export interface SyncReport {
  readonly identity: WatcherIdentity;
  readonly position: { values(): Iterable<Revision> };
  /** True if any of the client's call sites accepts stale results. */
  readonly staleAllowed: boolean;
  /** The number of stale results that the client has accepted since its last Sync. */
  readonly staleAccepts: number;
}

/** An SDK client that sent a Sync to this authority instance within the last minute. */
export interface SyncClient extends SyncReport {
  readonly position: readonly Revision[];
  readonly lastSyncAgeMs: number;
}

/** Updated in place, because an object that lives until the next Sync is costly to collect. */
type LastSync = { -readonly [Field in keyof SyncReport]: SyncReport[Field] } & { atMs: number };

/** One caller's clients by key, least recently seen first. */
type Clients = Map<string, LastSync>;

/** Tracks the SDK clients that sent a Sync within the last minute. */
export class SyncClientRegistry {
  readonly #clock: Clock;
  readonly #isStreaming: (key: string) => boolean;
  readonly #callers = new Map<string, Clients>();
  /** All renewals of a stream have the same identity object. */
  readonly #keys = new WeakMap<WatcherIdentity, string>();
  #size = 0;

  /** `isStreaming` receives a client's `clientKey`. */
  constructor(clock: Clock, isStreaming: (key: string) => boolean) {
    this.#clock = clock;
    this.#isStreaming = isStreaming;
  }

  /** Records a successful Sync. */
  record(report: SyncReport): void {
    const { caller } = report.identity;
    let key = this.#keys.get(report.identity);
    if (key === undefined) this.#keys.set(report.identity, (key = clientKey(report.identity)));
    const callerClients = this.#callers.get(caller) ?? new Map<string, LastSync>();
    this.#callers.set(caller, callerClients);
    const before = callerClients.get(key);
    const last = before ?? { ...report, staleAccepts: 0, atMs: 0 };
    last.position = report.position;
    last.staleAllowed = report.staleAllowed;
    // The counts are untrusted, so cap their sum at a safe integer.
    last.staleAccepts = Math.min(report.staleAccepts + last.staleAccepts, Number.MAX_SAFE_INTEGER);
    last.atMs = this.#clock.monotonicMs();
    this.#delete(callerClients, key);
    callerClients.set(key, last);
    this.#size += 1;
    if (before === undefined) this.#evictIdle();
    if (callerClients.size > CLIENTS_PER_CALLER_MAX) this.#evictOne(callerClients);
    else if (this.#size > CLIENTS_MAX) this.#evictOne(this.#largest(callerClients));
  }

  /** Lists the clients of the last minute, each caller's least recently seen first. */
  list(): readonly SyncClient[] {
    const nowMs = this.#clock.monotonicMs();
    this.#evictIdle();
    return [...this.#callers.values()].flatMap((clients) =>
      [...clients.values()].map(({ atMs, ...report }) => ({
        ...report,
        position: [...report.position.values()],
        lastSyncAgeMs: nowMs - atMs,
      })),
    );
  }

  #evictIdle(): void {
    const nowMs = this.#clock.monotonicMs();
    for (const [caller, clients] of this.#callers) {
      for (const [key, { atMs }] of clients) {
        if (nowMs - atMs <= IDLE_MS_MAX) break;
        this.#delete(clients, key);
      }
      if (clients.size === 0) this.#callers.delete(caller);
    }
  }

  #largest(callerClients: Clients): Clients {
    let largest = callerClients;
    for (const clients of this.#callers.values()) {
      if (clients.size > largest.size) largest = clients;
    }
    return largest;
  }

  /** Evicts the least recently seen client, preferring one that has no stream. */
  #evictOne(clients: Clients): void {
    let evictedKey: string | undefined;
    let checked = 0;
    for (const key of clients.keys()) {
      evictedKey ??= key;
      if (!this.#isStreaming(key)) {
        evictedKey = key;
        break;
      }
      if (++checked === EVICTION_CHECKS_MAX) break;
    }
    if (evictedKey !== undefined) this.#delete(clients, evictedKey);
  }

  #delete(clients: Clients, key: string): void {
    if (clients.delete(key)) this.#size -= 1;
  }
}
