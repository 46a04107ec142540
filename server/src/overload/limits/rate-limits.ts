import { randomBytes } from "node:crypto";

import { RateLimiterMemory, RateLimiterRes } from "rate-limiter-flexible";

import { RpcError } from "../../calls/status.ts";
import { hashParts } from "../../session/partition.ts";
import { isAddressKey } from "./caller-key.ts";

/*
 * Limits how fast callers may create sessions, change sessions and present unknown tokens (S-39). A
 * revocation that matches a session is never rate limited, so that a flood cannot prevent logouts.
 *
 * Each process counts on its own, because authority instances share only the store, and a counter
 * in the store would itself be a way to flood it. A deployment of n instances therefore admits n
 * times the limit.
 *
 * There are few configured callers, but an attacker can invent any number of tenants, subjects,
 * session ids and addresses. These are hashed into a fixed number of slots, which keeps memory
 * constant. Keys in the same slot share a limit. The hash uses a per-process secret, so an attacker
 * cannot target another key's slot.
 *
 * The narrowest limit is checked first, and a call that it rejects does not count towards the wider
 * limits. Otherwise one subject's rejected attempts could use up its tenant's quota, and one
 * tenant's could use up the quota of a caller that serves many tenants.
 *
 * Routine calls, which are anonymous creations and updates, have counters of their own. Otherwise a
 * crawler could use up the quota of logins, and cart writes that of second factors and demotions.
 * For the same reason, changes of anonymous sessions are counted apart from those of users.
 *
 * An update, rotation or recovery counts only after it has succeeded. Anyone with a browser can
 * make a service attempt a rotation with a garbage token, and that must not use up the quota of
 * real users.
 *
 * A miss limit replaces only NOT_FOUND responses with an error, so valid tokens are always served.
 * If it rejected the next call instead, anyone could lock out a site's users by sending garbage
 * tokens, or lock out one user by sending garbage with that user's session id.
 *
 * Revoking a subject without sessions, or an unknown session, ends nothing but still appends an
 * event. These revocations are limited, because an attacker could invent enough of them to push all
 * other events out of the log.
 */

/** The rate limits, as counts per window. A limit of 0 is disabled. */
export interface RateLimitSettings {
  readonly createsPerCallerMax: number;
  /** The limit on sessions that one caller creates for one tenant. */
  readonly createsPerTenantMax: number;
  readonly createsPerSubjectMax: number;
  /** The limit on one caller's updates, rotations and recoveries. */
  readonly changesPerCallerMax: number;
  /** The limit on one caller's updates, rotations and recoveries for one tenant. */
  readonly changesPerTenantMax: number;
  readonly missesPerCallerMax: number;
  readonly missesPerSessionMax: number;
  readonly emptyRevocationsPerCallerMax: number;
  readonly rateWindowMs: number;
  /** Determines which keys share a slot. @default random */
  readonly slotSecret?: string | undefined;
}

/** A creation or a login about to happen. */
interface CreationAttempt {
  /** The caller's key, from `callerKey`. */
  readonly caller: string;
  readonly tenantId: string;
  /** Empty for an anonymous session, which is exempt from the per-subject limit. */
  readonly subject: string;
}

/** An update, a rotation or a recovery about to happen. */
interface ChangeAttempt {
  readonly caller: string;
  /** The tenant in the request. If it is empty, only the per-caller limit applies. */
  readonly tenantId: string;
  /** True for UpdateSession. */
  readonly isRoutine?: boolean;
  /** True for a change that may exceed the limits by their reserve (lease-write.ts). */
  readonly mayUseReserve?: boolean;
}

/** A well-formed token for which the store returned NOT_FOUND. */
interface Miss {
  readonly caller: string;
  readonly sessionId: string;
}

// Each limit has 2^14 slots. At the default of 30 per 10 s, the slots together admit more than an
// authority instance can process, so a flood with many subjects hits the per-caller limit first.
const SLOT_MASK = (1 << 14) - 1;

/** A limit's reserve is half of the limit, but at least this many changes a second. */
const RESERVE_PER_SECOND_MIN = 100;

type RateName = Exclude<keyof RateLimitSettings, "rateWindowMs" | "slotSecret">;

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
const NOUNS: Readonly<Record<RateName, string>> = {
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
  /** The number of rejections per limit, keyed by the limit's name in the configuration file. */
  readonly refusals = new Map(Object.values(FILE_KEYS).map((name) => [name, 0]));
  readonly #secret: string;
  readonly #limiters: Readonly<Record<RateName, RateLimiterMemory | undefined>>;
  #latestTenant: { caller: string; tenantId: string; slot: number } | undefined;

  constructor(settings: RateLimitSettings) {
    this.#secret = settings.slotSecret ?? randomBytes(16).toString("base64url");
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

  /** Counts a creation, and rejects with RATE_LIMITED if it exceeds a limit. */
  async admitCreate({ caller, tenantId, subject }: CreationAttempt): Promise<void> {
    if (subject !== "") {
      await this.#consume("createsPerSubjectMax", this.#slotOf(tenantId, subject));
    }
    await this.#consume(
      "createsPerTenantMax",
      counterOf(this.#tenantSlotOf(caller, tenantId), subject === ""),
    );
    await this.#consume("createsPerCallerMax", counterOf(this.#keyOf(caller), subject === ""));
  }

  /**
   * Rejects with RATE_LIMITED if the quota of changes for this window is used up. `isAnonymous` costs
   * a read, so it is called only if either the users' or the visitors' quota is left, but not both.
   */
  async admitChange(attempt: ChangeAttempt, isAnonymous?: () => Promise<boolean>): Promise<void> {
    const users = await this.#findExhausted(attempt, false);
    const visitors = await this.#findExhausted(attempt, true);
    const differs = (users === undefined) !== (visitors === undefined);
    const exhausted = differs && (await isAnonymous?.()) === true ? visitors : users;
    if (exhausted !== undefined) this.#refuse(...exhausted);
  }

  /** Counts a change that was made. */
  async countChange(attempt: ChangeAttempt, session?: { readonly subject: string }): Promise<void> {
    for (const [name, key] of this.#changeCounters(attempt, session?.subject === ""))
      await this.#limiters[name]?.penalty(key);
  }

  /** Counts an unknown token, and rejects with RATE_LIMITED if it exceeds a limit. */
  async countMiss({ caller, sessionId }: Miss): Promise<void> {
    await this.#consume("missesPerSessionMax", this.#slotOf(sessionId));
    await this.#consume("missesPerCallerMax", this.#keyOf(caller));
  }

  /**
   * Counts a revocation of a subject that has no sessions, and rejects with RATE_LIMITED if it
   * exceeds the limit.
   */
  async admitEmptyRevocation(caller: string): Promise<void> {
    await this.#consume("emptyRevocationsPerCallerMax", this.#keyOf(caller));
  }

  /**
   * Counts the events caused by revoking an unknown session, and rejects with RATE_LIMITED above
   * the limit. They have their own counter, because anyone can log out with an invented cookie.
   */
  async admitUnknownSession(caller: string, events: number): Promise<void> {
    await this.#consume("emptyRevocationsPerCallerMax", `session ${this.#keyOf(caller)}`, events);
  }

  #keyOf(caller: string): string | number {
    return isAddressKey(caller) ? this.#slotOf(caller) : caller;
  }

  /** Consecutive calls usually have the same caller and tenant, and then need no hash. */
  #tenantSlotOf(caller: string, tenantId: string): number {
    if (this.#latestTenant?.caller !== caller || this.#latestTenant.tenantId !== tenantId)
      this.#latestTenant = { caller, tenantId, slot: this.#slotOf(caller, tenantId) };
    return this.#latestTenant.slot;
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

  #changeCounters({ caller, tenantId, isRoutine }: ChangeAttempt, isAnonymous: boolean) {
    const keys: [RateName, string | number][] = [["changesPerCallerMax", this.#keyOf(caller)]];
    if (tenantId !== "")
      keys.unshift(["changesPerTenantMax", this.#tenantSlotOf(caller, tenantId)]);
    return keys.map(
      ([name, key]) =>
        [name, counterOf(isAnonymous ? `anonymous ${key}` : key, isRoutine)] as const,
    );
  }

  /** Returns the narrowest limit on changes that has been reached, without counting the call. */
  async #findExhausted(attempt: ChangeAttempt, isAnonymous: boolean) {
    const { mayUseReserve = false } = attempt;
    for (const [name, key] of this.#changeCounters(attempt, isAnonymous)) {
      const used = await this.#limiters[name]?.get(key);
      const { points = 0, duration = 0 } = this.#limiters[name] ?? {};
      const reserve = mayUseReserve ? Math.max(points / 2, RESERVE_PER_SECOND_MIN * duration) : 0;
      if (used && used.consumedPoints >= points + reserve) return [name, used] as const;
    }
    return undefined;
  }

  #refuse(name: RateName, { msBeforeNext }: RateLimiterRes): never {
    const limit = FILE_KEYS[name];
    this.refusals.set(limit, (this.refusals.get(limit) ?? 0) + 1);
    const { points, duration } = this.#limiters[name] ?? {};
    const allowed = `${limit} allows ${String(points)} per ${String(duration)} s`;
    throw new RpcError("RATE_LIMITED", `Too many ${NOUNS[name]}: ${allowed}; retry later`, {
      metadata: { limit, bound: String(points) },
      retryAfterMs: Math.max(1, Math.ceil(msBeforeNext)),
    });
  }
}

/** Returns the key of a limit's counter. A caller's name contains no space. */
function counterOf(key: string | number, isRoutine = false): string | number {
  return isRoutine ? `routine ${key}` : key;
}

function limiter(settings: RateLimitSettings, name: RateName): RateLimiterMemory | undefined {
  const points = settings[name];
  return points === 0
    ? undefined
    : new RateLimiterMemory({ points, duration: settings.rateWindowMs / 1000 });
}
