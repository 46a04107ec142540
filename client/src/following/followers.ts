import { TIMER_MAX_MS, type Clock, type Timer } from "../base/clock.js";
import type { RevocationEvent } from "../base/event.js";
import { ageMs, instantOf, type Instant } from "../base/instant.js";
import type { Randomness } from "../base/random.js";
import { partitionOf, type Revision } from "../base/revision.js";
import type { Session } from "../base/session.js";
import { sessionIdOf, Token } from "../base/token.js";
import type { Changes } from "../cache/log-follower.js";
import type { PartitionState } from "../cache/partition-state.js";
import { Backoff } from "../freshness/backoff.js";
import type { ValidationResult } from "../validating/validation-result.js";
import type { Validation } from "../validating/validation.js";
import { SessionCheck, type FollowerState, type SessionQueries } from "./session-check.js";
import { UnprovenPartitions } from "./unproven-partitions.js";

/** A handle for a session that is being watched on behalf of a long-lived connection. */
export interface Follow {
  /**
   * Aborts when the session is revoked, expires, or cannot be confirmed for `followUnprovenMaxMs`.
   * Any rotation except a periodic one also aborts it. `signal.reason` is the {@link Validation}
   * that explains why. The signal may already be aborted when you receive it.
   */
  readonly signal: AbortSignal;
  /** Stops watching the session. The signal does not abort after this call. */
  close(): void;
}

/** The parts and functions that followers use. */
interface FollowersOptions {
  readonly clock: Clock;
  readonly randomness: Randomness;
  readonly followersMax: number;
  /** The time for which nobody may be able to say that a session lives, in ms. */
  readonly unprovenMaxMs: number;
  readonly queries: SessionQueries;
  /** Returns the position that the cache has reached in each partition, and the last proof of it. */
  partitions(): readonly Pick<PartitionState, "applied" | "lease">[];
  /** Returns the staleness bound as it is known now, in ms. */
  boundMs(): number;
  /** True if the events of a tenant arrive. Followers of any other ask once in the bound. */
  isCovered(tenantId: string): boolean;
}

/** The time until a session is read again that no answer told a time left of, in ms. */
const READ_AGAIN_MS = 60_000;

/** One connection's interest in a session. */
interface Follower extends FollowerState {
  readonly controller: AbortController;
  readonly backoff: Backoff;
  timer: Timer | undefined;
  /** True while the timer is that of a reset. Resets that keep coming do not put it off. */
  isAfterReset: boolean;
  session: Session | undefined;
  /** The authority's time at an instant of ours, as the last answer with a time left tells it. */
  authorityTime: { readonly ms: number; readonly at: Instant } | undefined;
  tokenFamily: Revision | undefined;
  /**
   * The kind of rotation of the token that was heard of since it was last
   * answered valid. A periodic one retires the token of a session that goes on.
   * Any other is defensive: it was meant to cut off the holder of the token, and
   * no later one undoes that.
   */
  rotation: "none" | "periodic" | "defensive";
  /**
   * The recheck on its way, if any. It is `outdated` once something happened that
   * its answer may not know of: it is then asked again.
   */
  check: "none" | "running" | "outdated";
  /** The time of the first recheck without an answer, by the monotonic clock. */
  unansweredSinceMs: number | undefined;
  /** An answer from before the last reset may have missed the end. */
  minRevision: Revision | undefined;
}

/**
 * The followed sessions: one follower for each connection that outlives a request,
 * such as a WebSocket or server-sent events. The event that ends a session ends its
 * followers at once. After a reset an event may have been missed, so followers
 * validate again, spread over the staleness bound so that they do not all ask at
 * once.
 */
export class Followers {
  readonly #options: FollowersOptions;
  readonly #sessionCheck: SessionCheck;
  readonly #unproven = new UnprovenPartitions();
  readonly #bySession = new Map<string, Set<Follower>>();
  #count = 0;
  #isClosed = false;

  constructor(options: FollowersOptions) {
    this.#options = options;
    this.#sessionCheck = new SessionCheck(options.queries);
  }

  get count(): number {
    return this.#count;
  }

  /** Starts following. A token that cannot be valid aborts at once. */
  follow(given: unknown, tenantId: string): Follow {
    const controller = new AbortController();
    const token = Token.charactersOf(given) ?? "";
    const sessionId = sessionIdOf(token);
    if (sessionId === undefined) {
      const isNone = given === undefined || given === null || given === "";
      controller.abort({ kind: "invalid", outcome: isNone ? "no-token" : "malformed" });
      return { signal: controller.signal, close: () => undefined };
    }
    if (this.#isClosed || this.#count >= this.#options.followersMax) {
      const reason = this.#isClosed ? "closed" : "too-many-calls";
      controller.abort({ kind: "unavailable", reason });
      return { signal: controller.signal, close: () => undefined };
    }
    const follower: Follower = {
      tenantId,
      token: new Token(token),
      sessionId,
      controller,
      backoff: new Backoff(this.#options.randomness),
      timer: undefined,
      isAfterReset: false,
      session: undefined,
      authorityTime: undefined,
      tokenFamily: undefined,
      rotation: "none",
      check: "none",
      unansweredSinceMs: undefined,
      minRevision: undefined,
    };
    this.#add(follower);
    this.#check(follower);
    return {
      signal: controller.signal,
      close: () => {
        this.#remove(follower);
      },
    };
  }

  /** Tells the followers of changes in the log. */
  onChanges(changes: Changes): void {
    for (const event of changes.events) this.#onEvent(event);
    const resets = new Set(changes.resets.map(({ partition }) => partition));
    if (resets.size > 0) this.#recheckPartitions(resets);
  }

  /** Ends following where nothing was proved for too long. Called after each Sync, also a failed one. */
  onSynced(): void {
    const { clock, unprovenMaxMs } = this.#options;
    const look = { now: instantOf(clock), boundMs: this.#options.boundMs(), unprovenMaxMs };
    const proofs = this.#options.partitions().map(({ lease }) => lease);
    const unproven = this.#unproven.find(proofs, look);
    if (unproven.size === 0) return;
    for (const follower of this.#all()) {
      if (!unproven.has(partitionOf(follower.sessionId))) continue;
      this.#end(follower, { kind: "unavailable", reason: "timeout" });
    }
  }

  /** Ends all following without aborting anything. */
  close(): void {
    this.#isClosed = true;
    for (const follower of this.#all()) this.#remove(follower);
  }

  #onEvent(event: RevocationEvent): void {
    const { target } = event;
    if (target.kind === "session") {
      for (const follower of [...(this.#bySession.get(target.sessionId) ?? [])]) {
        this.#onOwnEvent(follower, event);
      }
      return;
    }
    // The cache has applied it already: those it did not end are answered from memory.
    for (const follower of this.#all()) {
      if (partitionOf(follower.sessionId) !== event.revision.partition) continue;
      if (mayConcern(event, follower.session)) this.#check(follower);
    }
  }

  #onOwnEvent(follower: Follower, event: RevocationEvent): void {
    if (event.kind === "changed" && event.trigger === "periodic") {
      if (follower.rotation === "none") follower.rotation = "periodic";
      return;
    }
    if (event.kind === "changed" && event.trigger !== undefined) follower.rotation = "defensive";
    this.#check(follower);
  }

  #recheckPartitions(partitions: ReadonlySet<number>): void {
    const { randomness } = this.#options;
    const boundMs = this.#options.boundMs();
    for (const follower of this.#all()) {
      const partition = partitionOf(follower.sessionId);
      if (!partitions.has(partition)) continue;
      outdate(follower);
      follower.minRevision = this.#options.partitions()[partition]?.applied;
      // If the token was rotated since, the trigger of the rotation was missed.
      follower.rotation = "none";
      if (!follower.isAfterReset) this.#checkIn(follower, randomness.fraction() * boundMs);
      follower.isAfterReset = true;
    }
  }

  #checkIn(follower: Follower, delayMs: number): void {
    follower.timer?.cancel();
    follower.isAfterReset = false;
    follower.timer = this.#options.clock.setTimer(Math.min(delayMs, TIMER_MAX_MS), () => {
      follower.isAfterReset = false;
      this.#check(follower);
    });
  }

  #check(follower: Follower): void {
    outdate(follower);
    if (follower.check !== "none" || !this.#has(follower)) return;
    follower.check = "running";
    this.#recheck(follower).catch(() => {
      this.#onUnanswered(follower, { kind: "unavailable", reason: "internal" });
    });
  }

  async #recheck(follower: Follower): Promise<void> {
    const answer = await this.#sessionCheck.run(follower);
    const isOutdated = follower.check === "outdated";
    follower.check = "none";
    if (!this.#has(follower)) return;
    if (isOutdated) {
      this.#check(follower);
      return;
    }
    const { validation } = answer;
    switch (validation.kind) {
      case "valid":
        this.#onValid(follower, validation, answer.grounds);
        break;
      case "invalid":
        this.#end(follower, validation);
        break;
      case "unavailable":
      case "stale":
        this.#onUnanswered(follower, validation);
        break;
    }
  }

  #onValid(
    follower: Follower,
    { session, superseded }: Extract<Validation, { kind: "valid" }>,
    grounds: ValidationResult["grounds"],
  ): void {
    // An answer about a followed session brings none: the one known keeps its old deadlines.
    const hasSessionData = session !== follower.session;
    follower.session = session;
    follower.tokenFamily = grounds?.facts.tokenFamily;
    if (grounds !== undefined && hasSessionData && !superseded) {
      const { sentAt: at, facts } = grounds;
      follower.authorityTime = { ms: deadlineMs(session) - facts.validForMs, at };
    }
    // Asked after that event and still valid: it was the rotation that made this token.
    if (follower.rotation === "defensive") follower.rotation = "none";
    // Nothing but a periodic rotation leaves a token in its grace.
    if (superseded && follower.rotation === "none") follower.rotation = "periodic";
    follower.unansweredSinceMs = undefined;
    follower.backoff.reset();
    // The authority says if it expired: its clock decides, and uses elsewhere count.
    const leftMs = this.#leftMs(session, grounds, follower.authorityTime);
    // Syncs may be refused for another tenant's sake: then there is no position, and no event comes.
    const { applied } = this.#options.partitions()[partitionOf(follower.sessionId)] ?? {};
    const quietMs = applied && this.#options.isCovered(follower.tenantId) ? leftMs : 0;
    this.#checkIn(follower, Math.max(quietMs, this.#options.boundMs()));
  }

  /**
   * The time that the answer stays true, by durations alone: no clock is shared. A session that
   * was read tells only the instants of its deadlines, which are compared with others that the
   * authority told.
   */
  #leftMs(
    session: Session,
    grounds: ValidationResult["grounds"],
    authorityTime: Follower["authorityTime"],
  ): number {
    const now = instantOf(this.#options.clock);
    if (grounds !== undefined) return grounds.facts.validForMs - ageMs(grounds.sentAt, now);
    if (authorityTime === undefined) return READ_AGAIN_MS;
    return deadlineMs(session) - authorityTime.ms - ageMs(authorityTime.at, now);
  }

  #onUnanswered(follower: Follower, verdict: Validation): void {
    const nowMs = this.#options.clock.monotonicMs();
    follower.check = "none";
    follower.unansweredSinceMs ??= nowMs;
    if (nowMs - follower.unansweredSinceMs >= this.#options.unprovenMaxMs) {
      this.#end(follower, verdict);
    } else {
      this.#checkIn(follower, follower.backoff.nextMs());
    }
  }

  #end(follower: Follower, verdict: Validation): void {
    this.#remove(follower);
    follower.controller.abort(verdict);
  }

  #all(): readonly Follower[] {
    return [...this.#bySession.values()].flatMap((followers) => [...followers]);
  }

  #has(follower: Follower): boolean {
    return this.#bySession.get(follower.sessionId)?.has(follower) === true;
  }

  #add(follower: Follower): void {
    const followers = this.#bySession.get(follower.sessionId) ?? new Set();
    this.#bySession.set(follower.sessionId, followers.add(follower));
    this.#count += 1;
  }

  #remove(follower: Follower): void {
    const followers = this.#bySession.get(follower.sessionId);
    if (followers?.delete(follower) !== true) return;
    if (followers.size === 0) this.#bySession.delete(follower.sessionId);
    follower.timer?.cancel();
    this.#count -= 1;
  }
}

/** The first deadline of a session, by the authority's clock. */
function deadlineMs({ idleExpiresAtMs, absoluteExpiresAtMs }: Session): number {
  return Math.min(idleExpiresAtMs ?? Infinity, absoluteExpiresAtMs);
}

/** Marks the recheck on its way, if any, as one whose answer may be older than what happened. */
function outdate(follower: Follower): void {
  if (follower.check === "running") follower.check = "outdated";
}

/** True if an event of many sessions may have ended this one; also if it is not known yet. */
export function mayConcern(event: RevocationEvent, session: Session | undefined): boolean {
  if (session === undefined || event.target.kind === "all") return true;
  if (event.tenantId !== session.tenantId) return false;
  return event.target.kind !== "subject" || event.target.subject === session.subject;
}
