import { randomBytes } from "node:crypto";

import { RateLimiterMemory, RateLimiterRes } from "rate-limiter-flexible";

import { hashParts } from "../../session/partition.js";
import { RpcError } from "../wire/status.js";
import { isAddress } from "./caller-key.js";

/*
 * Limits the rate at which callers create and change sessions, and ask for sessions that are
 * not there (S-39). Revoking has no rate where there is something to revoke: who floods must not
 * keep others from ending sessions.
 *
 * The rates are counted in this process alone: replicas share nothing but the store, and a
 * limit that costs the store a write is a way to flood it. A deployment of n replicas
 * admits n times as much.
 *
 * Configured callers are few. Tenants, subjects, session ids and addresses are as
 * many as whoever floods likes. So these are not kept but hashed into a fixed number
 * of slots, and memory stays flat however many there are. Two in one slot share a
 * limit; which do is decided by a secret of the process, so that nobody can aim at
 * another.
 *
 * The narrowest limit is asked first, and what it refuses is not counted by the
 * wider ones. Otherwise one subject, refused ten thousand times, would use up what
 * its tenant may create, and one tenant what a caller may that serves many.
 *
 * An update, a rotation or a recovery counts once it was made. Anybody with a browser can have a service
 * ask for a rotation by sending it garbage, and must not use up what its users need.
 *
 * A miss takes the place of the answer it was counted for and of no other: right
 * tokens are answered whoever else asks for wrong ones. A limit that refused the
 * next call instead would let anybody with a browser lock the users of a site
 * out, by sending it garbage, and one user, by sending garbage with his id.
 *
 * A revocation of a subject without sessions, or of a session without a record, ends nothing and is
 * an event all the same. There are as many of them as whoever floods can invent, and their events
 * would push all others out of the log.
 */

/** The limits that are rates, each for one window. 0: no limit. */
export interface RateLimitSettings {
  readonly createsPerCallerMax: number;
  /** The creations for one tenant by one caller. */
  readonly createsPerTenantMax: number;
  readonly createsPerSubjectMax: number;
  /** The updates, rotations and recoveries. */
  readonly changesPerCallerMax: number;
  /** The same for one tenant by one caller. */
  readonly changesPerTenantMax: number;
  readonly missesPerCallerMax: number;
  readonly missesPerSessionMax: number;
  readonly emptyRevocationsPerCallerMax: number;
  /** The window, in ms. */
  readonly rateWindowMs: number;
}

/** A creation or a login about to happen. */
interface CreationAttempt {
  /** The caller as `callerKey` names it. */
  readonly caller: string;
  readonly tenantId: string;
  /** The subject; empty: anonymous, counted for the caller alone. */
  readonly subject: string;
}

/** An update, a rotation or a recovery about to happen. */
interface ChangeAttempt {
  readonly caller: string;
  /** The tenant that the call names; empty: counted for the caller alone. */
  readonly tenantId: string;
}

/** A token of the right shape to which the store's answer is NOT_FOUND. */
interface Miss {
  readonly caller: string;
  readonly sessionId: string;
}

// 2^14 slots for each limit. With the default of 30 in 10 s they admit more than
// a replica can do, so that a flood of many subjects meets the caller's limit and not its slots'.
const SLOT_MASK = (1 << 14) - 1;

type RateName = Exclude<keyof RateLimitSettings, "rateWindowMs">;

/** The names of the limits in the configuration and in the errors. */
const FILE_KEYS: Readonly<Record<RateName, string>> = {
  createsPerCallerMax: "creates_per_caller_max",
  createsPerTenantMax: "creates_per_tenant_max",
  createsPerSubjectMax: "creates_per_subject_max",
  changesPerCallerMax: "changes_per_caller_max",
  changesPerTenantMax: "changes_per_tenant_max",
  missesPerCallerMax: "misses_per_caller_max",
  missesPerSessionMax: "misses_per_session_max",
  emptyRevocationsPerCallerMax: "empty_revocations_per_caller_max",
};

/** What each limit counts, in words that fit after "Too many". */
const COUNTED: Readonly<Record<RateName, string>> = {
  createsPerCallerMax: "new sessions from this caller",
  createsPerTenantMax: "new sessions from this caller for this tenant",
  createsPerSubjectMax: "new sessions for this subject",
  changesPerCallerMax: "session changes from this caller",
  changesPerTenantMax: "session changes from this caller for this tenant",
  missesPerCallerMax: "unknown tokens from this caller",
  missesPerSessionMax: "unknown tokens for this session id",
  emptyRevocationsPerCallerMax: "revocations from this caller that match no session",
};

/** Counts creations, changes and misses, and refuses what is above the limits. */
export class RateLimits {
  /** The number of refusals of each limit, by its name in the file. */
  readonly refusals = new Map(Object.values(FILE_KEYS).map((name) => [name, 0]));
  readonly #secret = randomBytes(16).toString("base64url");
  readonly #limiters: Readonly<Record<RateName, RateLimiterMemory | undefined>>;

  constructor(settings: RateLimitSettings) {
    this.#limiters = {
      createsPerCallerMax: limiter(settings, "createsPerCallerMax"),
      createsPerTenantMax: limiter(settings, "createsPerTenantMax"),
      createsPerSubjectMax: limiter(settings, "createsPerSubjectMax"),
      changesPerCallerMax: limiter(settings, "changesPerCallerMax"),
      changesPerTenantMax: limiter(settings, "changesPerTenantMax"),
      missesPerCallerMax: limiter(settings, "missesPerCallerMax"),
      missesPerSessionMax: limiter(settings, "missesPerSessionMax"),
      emptyRevocationsPerCallerMax: limiter(settings, "emptyRevocationsPerCallerMax"),
    };
  }

  /** Counts a creation; rejects with RATE_LIMITED where it is one too many. */
  async admitCreate({ caller, tenantId, subject }: CreationAttempt): Promise<void> {
    if (subject !== "") {
      await this.#consume("createsPerSubjectMax", this.#slotOf(tenantId, subject));
    }
    await this.#consume("createsPerTenantMax", this.#slotOf(caller, tenantId));
    await this.#consume("createsPerCallerMax", this.#keyOf(caller));
  }

  /** Rejects such a change with RATE_LIMITED where the changes of the window are used up. */
  async admitChange({ caller, tenantId }: ChangeAttempt): Promise<void> {
    if (tenantId !== "") {
      await this.#look("changesPerTenantMax", this.#slotOf(caller, tenantId));
    }
    await this.#look("changesPerCallerMax", this.#keyOf(caller));
  }

  /** Counts a change that was made. */
  async countChange({ caller, tenantId }: ChangeAttempt): Promise<void> {
    if (tenantId !== "") {
      await this.#limiters.changesPerTenantMax?.penalty(this.#slotOf(caller, tenantId));
    }
    await this.#limiters.changesPerCallerMax?.penalty(this.#keyOf(caller));
  }

  /** Counts a miss; rejects with RATE_LIMITED where it is one too many. */
  async countMiss({ caller, sessionId }: Miss): Promise<void> {
    await this.#consume("missesPerSessionMax", this.#slotOf(sessionId));
    await this.#consume("missesPerCallerMax", this.#keyOf(caller));
  }

  /**
   * Counts a revocation of a subject that has no sessions; rejects with RATE_LIMITED where it is
   * one too many.
   */
  async admitEmptyRevocation(caller: string): Promise<void> {
    await this.#consume("emptyRevocationsPerCallerMax", this.#keyOf(caller));
  }

  /**
   * Does the same for the events of a session without a record. They are counted apart, because
   * anybody with a browser can make up a cookie to log out with.
   */
  async admitUnknownSession(caller: string, events: number): Promise<void> {
    await this.#consume("emptyRevocationsPerCallerMax", `session ${this.#keyOf(caller)}`, events);
  }

  #keyOf(caller: string): string | number {
    return isAddress(caller) ? this.#slotOf(caller) : caller;
  }

  #slotOf(...parts: readonly string[]): number {
    return hashParts(this.#secret, ...parts).readUInt32BE(0) & SLOT_MASK;
  }

  async #consume(name: RateName, key: string | number, points = 1): Promise<void> {
    try {
      await this.#limiters[name]?.consume(key, points);
    } catch (error) {
      if (!(error instanceof RateLimiterRes)) throw error;
      this.#refuse(name, error);
    }
  }

  /** Refuses where a limit is reached, and counts nothing. */
  async #look(name: RateName, key: string | number): Promise<void> {
    const used = await this.#limiters[name]?.get(key);
    if (used && used.remainingPoints <= 0) this.#refuse(name, used);
  }

  #refuse(name: RateName, { msBeforeNext }: RateLimiterRes): never {
    const limit = FILE_KEYS[name];
    this.refusals.set(limit, (this.refusals.get(limit) ?? 0) + 1);
    const { points, duration } = this.#limiters[name] ?? {};
    const allowed = `${limit} allows ${String(points)} per ${String(duration)} s`;
    throw new RpcError("RATE_LIMITED", `Too many ${COUNTED[name]}: ${allowed}; retry later`, {
      metadata: { limit, bound: String(points) },
      retryAfterMs: Math.max(1, Math.ceil(msBeforeNext)),
    });
  }
}

function limiter(settings: RateLimitSettings, name: RateName): RateLimiterMemory | undefined {
  const points = settings[name];
  return points === 0
    ? undefined
    : new RateLimiterMemory({ points, duration: settings.rateWindowMs / 1000 });
}
