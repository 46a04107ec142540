import type { RevocationEvent } from "#client/base/event.js";
import type { Instant } from "#client/base/instant.js";
import { compareRevisions, type Revision } from "#client/base/revision.js";
import { ValidationCache } from "#client/cache/validation-cache.js";
import { createTenantFilter, type TenantFilter } from "#server/revocations/log/tenant-filter.js";

import { L_MS } from "./constants.js";
import type { WorldTime } from "./time.js";

/** An instant as a client reads it, and the truth, which no client knows. */
export interface TruthfulInstant extends Instant {
  readonly trueMs: number;
}

/** The kind of a client. */
export interface ClientOptions {
  /** True: its memory holds next to nothing. */
  readonly isTiny: boolean;
  /** The clock that lies: the monotonic one stops in a suspension, or the wall clock is stepped. */
  readonly lie: "suspend" | "step";
  /** The tenants whose events it asks for. */
  readonly tenants: readonly string[];
}

/** A change that a client made: the version that the session has since, and where. */
interface OwnChange {
  readonly version: number;
  readonly revision: Revision;
}

/** One client: the shipped cache, two clocks that may lie, and all that it was told. */
export class CachingClient {
  readonly options: ClientOptions;
  readonly cache: ValidationCache;
  readonly filter: TenantFilter;
  /** The events that told it something new, in the order they were applied. */
  readonly applied: RevocationEvent[] = [];
  /** The sessions that it ended itself. */
  readonly ended = new Set<string>();
  /** Its own last change of each session. */
  readonly changes = new Map<string, OwnChange>();
  /** True if an event was kept from it, as one of another tenant. */
  hasWithheld = false;
  /** The time until which it stands still. */
  asleepUntilMs = 0;
  readonly #time: WorldTime;
  #sleptMs = 0;
  #steppedMs = 0;

  constructor(options: ClientOptions, time: WorldTime) {
    const few = options.isTiny ? 1 : 1_000;
    this.options = options;
    const filter = createTenantFilter(options.tenants);
    this.filter = {
      ...filter,
      admits: (entry) => {
        const isAdmitted = filter.admits(entry);
        this.hasWithheld ||= !isAdmitted;
        return isAdmitted;
      },
    };
    this.#time = time;
    this.cache = new ValidationCache({
      entriesMax: options.isTiny ? 3 : 1_000,
      tombstonesMax: few,
      marksMax: few,
      cutoffsMax: few,
      ownMutationsMax: few,
      maxStalenessMs: L_MS,
    });
  }

  get isAwake(): boolean {
    return this.#time.nowMs >= this.asleepUntilMs;
  }

  now(): TruthfulInstant {
    const trueMs = this.#time.nowMs;
    return { monotonicMs: trueMs - this.#sleptMs, wallMs: trueMs + this.#steppedMs, trueMs };
  }

  /** Stands still for a while, with its monotonic clock. Returns false where it cannot. */
  suspend(ms: number): boolean {
    if (this.options.lie !== "suspend") return false;
    this.asleepUntilMs = this.#time.nowMs + ms;
    this.#sleptMs += ms;
    return true;
  }

  /** Has its wall clock stepped. Returns false where that does not happen to it. */
  stepWall(ms: number): boolean {
    if (this.options.lie !== "step") return false;
    this.#steppedMs += ms;
    return true;
  }

  /** Notes a change that it made itself. */
  changed(sessionId: string, change: OwnChange): void {
    const known = this.changes.get(sessionId);
    if (known === undefined || compareRevisions(known.revision, change.revision) <= 0) {
      this.changes.set(sessionId, change);
    }
  }
}
