import type { RevocationEvent } from "#client/base/event.ts";
import type { Instant } from "#client/base/instant.ts";
import { compareRevisions, type Revision } from "#client/base/revision.ts";
import { ValidationCache } from "#client/cache/validation-cache.ts";
import { createTenantFilter, type TenantFilter } from "#server/revocations/log/tenant-filter.ts";

import { L_MS } from "./constants.ts";
import type { SimulatedTime } from "./time.ts";

/** A client's clock reading, with the true time that the client does not know. */
export interface TracedInstant extends Instant {
  readonly trueMs: number;
}

export interface ClientOptions {
  /** If true, the cache's size limits are minimal. */
  readonly isTiny: boolean;
  /** A suspension stops the monotonic clock, and a step moves the wall clock. */
  readonly clockFault: "suspend" | "step";
  readonly tenants: readonly string[];
  /** If true, stale results follow the rules for web adapters. */
  readonly ridesOutage: boolean;
}

/** The session version and revision that resulted from a client's own update. */
interface OwnChange {
  readonly version: number;
  readonly revision: Revision;
}

export type ChangeEvent = Pick<RevocationEvent, "kind" | "target" | "tenantId" | "revision">;

/** The real cache with two possibly faulty clocks, and a record of what it received. */
export class CachingClient {
  readonly options: ClientOptions;
  readonly cache: ValidationCache;
  readonly filter: TenantFilter;
  /** The new events that it applied, in order. */
  readonly applied: RevocationEvent[] = [];
  /** The sessions that it revoked itself. */
  readonly ended = new Set<string>();
  /** Its own latest update of each session. */
  readonly changes = new Map<string, OwnChange>();
  /** The subject changes that it made itself, with the revisions in their responses. */
  readonly subjectChanges: ChangeEvent[] = [];
  /** True if it has replaced an earlier client, so that signed sessions may predate its start. */
  isRestarted = false;
  /** The signed sessions that existed when it started. */
  earlierCopies: readonly unknown[] = [];
  /** True if the tenant filter withheld an event from it. */
  hasWithheld = false;
  /** When it sent the latest Sync that got a response, in true time. */
  syncedAtMs = -Infinity;
  suspendedUntilMs = 0;
  readonly #time: SimulatedTime;
  #suspendedMs = 0;
  #steppedMs = 0;

  constructor(options: ClientOptions, time: SimulatedTime) {
    const limit = options.isTiny ? 1 : 1_000;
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
      tombstonesMax: limit,
      changedSessionsMax: limit,
      cutoffsMax: limit,
      ownMutationsMax: limit,
      maxStalenessMs: L_MS,
    });
    if (options.ridesOutage) this.cache.prepareForOutages();
  }

  get isRunning(): boolean {
    return this.#time.nowMs >= this.suspendedUntilMs;
  }

  now(): TracedInstant {
    const trueMs = this.#time.nowMs;
    return { monotonicMs: trueMs - this.#suspendedMs, wallMs: trueMs + this.#steppedMs, trueMs };
  }

  /** Suspends the client and its monotonic clock. Returns false if it has the other clock fault. */
  suspend(ms: number): boolean {
    if (this.options.clockFault !== "suspend") return false;
    this.suspendedUntilMs = this.#time.nowMs + ms;
    this.#suspendedMs += ms;
    return true;
  }

  /** Steps the wall clock. Returns false if the client has the other clock fault. */
  stepWall(ms: number): boolean {
    if (this.options.clockFault !== "step") return false;
    this.#steppedMs += ms;
    return true;
  }

  changed(sessionId: string, change: OwnChange): void {
    const known = this.changes.get(sessionId);
    if (known === undefined || compareRevisions(known.revision, change.revision) <= 0) {
      this.changes.set(sessionId, change);
    }
  }
}
