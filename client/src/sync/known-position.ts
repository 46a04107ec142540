import type { Arrival, Arrivals } from "../base/arrival.ts";
import type { Awaitable } from "../base/awaitable.ts";
import { type Clock, realClock, type Timer } from "../base/clock.ts";
import type { FailureReason } from "../base/errors.ts";
import { ageMs, elapsedMs, type Instant, instantOf } from "../base/instant.ts";
import { laterRevision, type Revision } from "../base/revision.ts";
import type { PartitionState } from "../cache/partition-state.ts";

/** The most Syncs that requests wait for before the client's first position. */
const FIRST_ATTEMPTS = 3;

interface KnownPositionOptions {
  readonly clock: Clock;
  /** The longest wait for a Sync, in ms. */
  readonly deadlineMs: number;
  partitions(): readonly Pick<PartitionState, "highestKnown">[];
  /** Returns the current staleness bound, in ms. */
  boundMs(): number;
  /** Starts the client, and a Sync if one may be sent. Returns true if a Sync is in flight. */
  syncNow(): boolean;
}

/**
 * Gives each request of a web adapter a position in the log, from which the authority checks the
 * request's login (P-170). An older position only refuses more logins, so any known one is safe.
 */
export class KnownPosition implements Arrivals {
  readonly #options: KnownPositionOptions;
  /** The revisions of this client's own calls, which the stream may not have delivered yet. */
  readonly #written = new Map<number, Revision>();
  /** The position before the client started over, which is still right in the same deployment. */
  #earlier: readonly Revision[] = [];
  /** Shared by all requests until the client learns of a later revision. */
  #position: readonly Revision[] | undefined;
  /** When the last successful Sync was sent. */
  #syncedAt: Instant | undefined;
  /** True from a Sync that failed or took too long until one succeeds. No request waits meanwhile. */
  #isFailing = false;
  /** The number of Syncs that have failed other than by a timeout. */
  #refusals = 0;
  #wait: (PromiseWithResolvers<void> & { readonly timer: Timer }) | undefined;

  constructor(options: KnownPositionOptions) {
    this.#options = options;
  }

  arrive(): Awaitable<Arrival> {
    const arrival = this.#now();
    if (!arrival.isStale || this.#isFailing) return arrival;
    this.#options.syncNow();
    return this.#nextSync().then(() => this.#now());
  }

  async refresh(): Promise<void> {
    if (this.#options.syncNow()) await this.#nextSync();
  }

  ageOf({ at }: Arrival): number {
    return Math.max(0, elapsedMs(at, instantOf(this.#options.clock)));
  }

  recordWritten(revisions: readonly Revision[]): void {
    for (const revision of revisions) {
      const { partition } = revision;
      this.#written.set(partition, laterRevision(this.#written.get(partition), revision));
    }
    this.onAdvanced();
  }

  onAdvanced(): void {
    this.#position = undefined;
  }

  onSyncFinished(sentAt: Instant, failure: FailureReason | undefined): void {
    // The process was frozen meanwhile, and the next Sync follows immediately.
    if (this.#isOld(sentAt, instantOf(this.#options.clock))) return;
    if (failure === undefined) this.#syncedAt = sentAt;
    else if (failure !== "timeout") this.#refusals += 1;
    // A first connection can be slow, or go to an instance that is down.
    if (this.#syncedAt === undefined && this.#refusals < FIRST_ATTEMPTS) return;
    this.stopWaiting();
    this.#isFailing = failure !== undefined;
  }

  stopWaiting(): void {
    this.#isFailing = true;
    this.#wait?.timer.cancel();
    this.#wait?.resolve();
    this.#wait = undefined;
  }

  /** Call this before the cache is cleared. Any later revision replaces those known so far. */
  onStartOver(): void {
    this.#earlier = this.#now().position;
    this.#written.clear();
  }

  #nextSync(): Promise<void> {
    // A test's fake timers must not make a request wait forever.
    this.#wait ??= {
      ...Promise.withResolvers(),
      timer: realClock.setTimer(
        this.#options.deadlineMs,
        this.stopWaiting.bind(this),
        "keeps-alive",
      ),
    };
    return this.#wait.promise;
  }

  #now(): Arrival {
    const at = instantOf(this.#options.clock);
    this.#position ??= this.#options.partitions().flatMap(({ highestKnown }, partition) => {
      const written = this.#written.get(partition);
      const known = written ? laterRevision(highestKnown, written) : highestKnown;
      return known ?? this.#earlier.find((earlier) => earlier.partition === partition) ?? [];
    });
    return { position: this.#position, at, isStale: this.#isOld(this.#syncedAt, at) };
  }

  #isOld(sentAt: Instant | undefined, now: Instant): boolean {
    return sentAt === undefined || ageMs(sentAt, now) > this.#options.boundMs();
  }
}
