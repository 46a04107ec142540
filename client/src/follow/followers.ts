import { TIMER_MAX_MS, type Clock, type Timer } from "../base/clock.ts";
import type { RevocationEvent } from "../base/event.ts";
import { ageMs, instantOf, type Instant } from "../base/instant.ts";
import type { Randomness } from "../base/random.ts";
import { partitionOf, type Revision } from "../base/revision.ts";
import type { Session } from "../base/session.ts";
import { isDelegationToken, sessionIdOf, sessionIdOfDelegation, Token } from "../base/token.ts";
import { cutoffRuleOf, outcomeOf, sessionEndOf } from "../cache/cutoffs.ts";
import type { SessionSnapshot } from "../cache/entry-table.ts";
import type { LogChanges } from "../cache/log-follower.ts";
import type { PartitionState } from "../cache/partition-state.ts";
import { Backoff } from "../sync/backoff.ts";
import { callService, inBackground } from "../tracing/background.ts";
import type { Validation, ValidationResult } from "../validation/validation.ts";
import type { AttributeListener } from "./attribute-listener.ts";
import { FailingPartitions } from "./failing-partitions.ts";
import { FollowerIndex } from "./follower-index.ts";
import { RecheckQueue } from "./recheck-queue.ts";
import { SessionCheck, type FollowerState, type SessionQueries } from "./session-check.ts";
import { UnprovenPartitions } from "./unproven-partitions.ts";

/** A handle for a session that is being watched on behalf of a long-lived connection. */
export interface Follow {
  /**
   * Aborts when the session is revoked, expires, or cannot be confirmed for `followUnprovenMaxMs`.
   * The signal also aborts if the token is rotated with any trigger other than `periodic`.
   * `signal.reason` is the {@link Validation} that explains why. The signal may already be aborted
   * when you receive it. It does not abort after the client has been closed.
   */
  readonly signal: AbortSignal;
  /** Stops watching the session. The signal does not abort after this call. */
  close(): void;
}

interface FollowersOptions {
  readonly clock: Clock;
  readonly randomness: Randomness;
  readonly followersMax: number;
  /** The client's limit on validations in flight, which rechecks share with the service's own. */
  readonly inFlightMax: number;
  /** How long a session may stay unconfirmed before its followers are aborted, in ms. */
  readonly unprovenMaxMs: number;
  readonly queries: SessionQueries;
  /** Returns a session's cached data, even if its lease has expired. */
  findCached(sessionId: string): SessionSnapshot | undefined;
  /** Returns the cache's log position and lease for each partition. */
  partitions(): readonly Pick<PartitionState, "appliedRevision" | "lease" | "covers">[];
  /** Returns the current staleness bound, in ms. */
  boundMs(): number;
  /**
   * True if the client receives the tenant's events. Followers of other tenants poll once per
   * staleness bound.
   */
  isCovered(tenantId: string): boolean;
}

/** The delay before rereading a session whose remaining lifetime is unknown, in ms. */
const REFRESH_MS = 60_000;

/** The most rechecks in flight that timers have started. */
const RECHECKS_MAX = 128;

/** The state of one `follow` call. */
interface Follower extends FollowerState {
  readonly controller: AbortController;
  readonly backoff: Backoff;
  timer: Timer | undefined;
  /** True while a recheck after a reset is scheduled. Further resets do not postpone it. */
  isAfterReset: boolean;
  session: Session | undefined;
  /** The data that decides whether a cutoff covers the session; undefined until it is known. */
  identity: Pick<SessionSnapshot, "session" | "issued"> | undefined;
  /**
   * The authority's clock reading at a local instant, derived from the last response with session
   * data.
   */
  authorityTime: { readonly ms: number; readonly at: Instant } | undefined;
  tokenFamily: Revision | undefined;
  /**
   * The kind of rotation seen since the token was last confirmed. After a periodic rotation, the
   * follower continues. Any other rotation is defensive: it is meant to lock out the token's
   * holder, and a later periodic rotation does not undo that.
   */
  rotation: "none" | "periodic" | "defensive";
  /**
   * The state of the recheck. It becomes `outdated` if something happens that the response in
   * flight may not reflect, and the recheck is then repeated.
   */
  check: "none" | "running" | "outdated";
  /**
   * When the current run of failed rechecks began, on the monotonic clock. It is moved forward by
   * each wait in the queue.
   */
  failingSinceMs: number | undefined;
  /** When a timer first asked for a recheck since the session was last confirmed. */
  dueSinceMs: number | undefined;
  /** A response that is older than this revision may have missed a change or the session's end. */
  minRevision: Revision | undefined;
}

/**
 * Implements `follow`, with one follower for each long-lived connection, such as a WebSocket or an
 * event stream.
 *
 * A revocation event aborts the followers that it covers immediately, without a call. After a
 * reset, an event may have been missed, so the followers revalidate at random times within the
 * staleness bound. Like all rechecks that timers start, these pass through a queue, so that they
 * cannot crowd out the service's own validations.
 */
export class Followers {
  readonly #options: FollowersOptions;
  readonly #sessionCheck: SessionCheck;
  readonly #unproven = new UnprovenPartitions();
  readonly #failing = new FailingPartitions();
  readonly #index = new FollowerIndex<Follower>();
  readonly #queue: RecheckQueue<Follower>;
  #isClosed = false;

  constructor(options: FollowersOptions) {
    this.#options = options;
    this.#sessionCheck = new SessionCheck(options.queries);
    const rechecksMax = Math.min(RECHECKS_MAX, Math.ceil(options.inFlightMax / 2));
    this.#queue = new RecheckQueue(options.clock, rechecksMax, async (follower, waitedMs) => {
      if (follower.failingSinceMs !== undefined) follower.failingSinceMs += waitedMs;
      await this.#runCheck(follower);
    });
  }

  get count(): number {
    return this.#index.size;
  }

  /**
   * Starts following a token. If the token is missing or malformed, the signal is already aborted.
   */
  follow(input: unknown, tenantId: string, listener?: AttributeListener): Follow {
    const controller = new AbortController();
    const token = Token.charactersOf(input) ?? "";
    const sessionId = sessionIdOf(token) ?? sessionIdOfDelegation(token);
    if (sessionId === undefined) {
      const isNone = input === undefined || input === null || input === "";
      controller.abort({ kind: "invalid", outcome: isNone ? "no-token" : "malformed" });
      return { signal: controller.signal, close: () => undefined };
    }
    if (this.#isClosed || this.count >= this.#options.followersMax) {
      const reason = this.#isClosed ? "closed" : "too-many-calls";
      controller.abort({ kind: "unavailable", reason });
      return { signal: controller.signal, close: () => undefined };
    }
    const follower: Follower = {
      tenantId,
      token: new Token(token),
      isDelegated: isDelegationToken(token),
      sessionId,
      controller,
      backoff: new Backoff(this.#options.randomness),
      timer: undefined,
      isAfterReset: false,
      session: undefined,
      identity: undefined,
      authorityTime: undefined,
      tokenFamily: undefined,
      rotation: "none",
      check: "none",
      failingSinceMs: undefined,
      dueSinceMs: undefined,
      minRevision: undefined,
      listener,
    };
    this.#index.add(follower);
    // A revocation must end the follower even if its first check fails, as after a stale result.
    const cached = this.#options.findCached(sessionId);
    if (cached?.session.tenantId === tenantId) this.#identify(follower, cached.session, cached);
    this.#check(follower);
    return {
      signal: controller.signal,
      close: () => {
        this.#remove(follower);
      },
    };
  }

  /** Aborts or rechecks the followers that log events or resets affect. */
  onChanges(changes: LogChanges): void {
    for (const event of changes.events) this.#onEvent(event, this.#index.match(event));
    const resets = new Set(changes.resets.map(({ partition }) => partition));
    if (resets.size > 0) this.#recheckPartitions(resets);
  }

  /**
   * Aborts the followers of partitions that have had no valid lease for too long, and those whose
   * recheck is overdue because all checks fail. It is called after every Sync, including a failed
   * one.
   */
  onSynced(): void {
    const { clock, unprovenMaxMs } = this.#options;
    const leaseCheck = { now: instantOf(clock), boundMs: this.#options.boundMs(), unprovenMaxMs };
    const leases = this.#options.partitions().map(({ lease }) => lease);
    const unproven = this.#unproven.find(leases, leaseCheck);
    const nowMs = leaseCheck.now.monotonicMs;
    const failing = this.#failing.find(unprovenMaxMs, { nowMs, gapMaxMs: leaseCheck.boundMs });
    if (unproven.size === 0 && failing.size === 0) return;
    for (const follower of this.#index.all()) {
      const partition = partitionOf(follower.sessionId);
      const isOverdue = nowMs - (follower.dueSinceMs ?? nowMs) >= unprovenMaxMs;
      const failure = isOverdue ? failing.get(partition) : undefined;
      if (unproven.has(partition)) this.#end(follower, { kind: "unavailable", reason: "timeout" });
      else if (failure !== undefined) this.#end(follower, failure);
    }
  }

  /** Removes all followers without aborting their signals. */
  close(): void {
    this.#isClosed = true;
    for (const follower of this.#index.all()) this.#remove(follower);
  }

  #onEvent(event: RevocationEvent, followers: readonly Follower[]): void {
    if (followers.length === 0) return;
    const isForSession = event.target.kind === "session";
    const endsSession = cutoffRuleOf(event);
    const ended = sessionEndOf(event);
    for (const follower of followers) {
      const { identity } = follower;
      if (event.kind === "revoked" && identity !== undefined) {
        if (isForSession || endsSession(identity.session, identity.issued))
          this.#end(follower, { kind: "invalid", outcome: outcomeOf(ended), ended });
      } else if (isForSession) this.#onSessionEvent(follower, event);
      else this.#checkAfter(follower, event);
    }
  }

  /** Records whose session it is, and applies the group events that arrived before that was known. */
  #identify(follower: Follower, session: Session, snapshot: SessionSnapshot | undefined): void {
    if (snapshot !== undefined) follower.identity = { session, issued: snapshot.issued };
    for (const missed of this.#index.identify(follower, session)) this.#onEvent(missed, [follower]);
  }

  #onSessionEvent(follower: Follower, event: RevocationEvent): void {
    if (event.kind === "changed" && event.trigger === "periodic") {
      if (follower.rotation === "none") follower.rotation = "periodic";
      return;
    }
    if (event.kind === "changed" && event.trigger !== undefined) follower.rotation = "defensive";
    this.#checkAfter(follower, event);
  }

  #checkAfter(follower: Follower, { kind, revision }: RevocationEvent): void {
    if (kind === "changed" && follower.listener !== undefined) {
      follower.listener.isOutdated = true;
      follower.minRevision = revision;
    }
    this.#check(follower);
  }

  #recheckPartitions(partitions: ReadonlySet<number>): void {
    const { randomness } = this.#options;
    const boundMs = this.#options.boundMs();
    for (const follower of this.#index.all()) {
      const partition = partitionOf(follower.sessionId);
      if (!partitions.has(partition)) continue;
      markOutdated(follower);
      follower.minRevision = this.#options.partitions()[partition]?.appliedRevision;
      if (follower.listener !== undefined) follower.listener.isOutdated = true;
      // The reset may have hidden a defensive rotation. Assume one until the token is confirmed.
      follower.rotation = "defensive";
      if (!follower.isAfterReset) this.#scheduleCheck(follower, randomness.fraction() * boundMs);
      follower.isAfterReset = true;
    }
  }

  #scheduleCheck(follower: Follower, delayMs: number): void {
    follower.timer?.cancel();
    follower.isAfterReset = false;
    follower.timer = this.#options.clock.setTimer(Math.min(delayMs, TIMER_MAX_MS), () => {
      follower.isAfterReset = false;
      follower.dueSinceMs ??= this.#options.clock.monotonicMs();
      markOutdated(follower);
      if (follower.check === "none") this.#queue.add(follower);
    });
  }

  /** Checks a follower now, whatever the number of rechecks in flight. */
  #check(follower: Follower): void {
    markOutdated(follower);
    this.#queue.delete(follower);
    // oxlint-disable-next-line typescript/no-floating-promises -- it handles its own failures
    if (follower.check === "none") this.#runCheck(follower);
  }

  async #runCheck(follower: Follower): Promise<void> {
    if (!this.#index.has(follower)) return;
    follower.check = "running";
    try {
      await inBackground(() => this.#recheck(follower));
    } catch {
      this.#onUnavailable(follower, { kind: "unavailable", reason: "internal" });
    }
  }

  async #recheck(follower: Follower): Promise<void> {
    const result = await this.#sessionCheck.run(follower);
    const { validation } = result;
    const timing = { nowMs: this.#options.clock.monotonicMs(), gapMaxMs: this.#options.boundMs() };
    this.#failing.record(partitionOf(follower.sessionId), validation, timing);
    if (validation.kind === "valid")
      this.#identify(follower, validation.session, result.sourceEntry?.snapshot);
    const isOutdated = follower.check === "outdated";
    follower.check = "none";
    if (!this.#index.has(follower)) return;
    if (isOutdated) {
      await this.#runCheck(follower);
      return;
    }
    switch (validation.kind) {
      case "valid":
        follower.listener?.onChecked(result.isByFamily ? undefined : validation.session.attributes);
        // The listener may have closed the follower.
        if (this.#index.has(follower)) this.#onValid(follower, validation, result);
        break;
      case "invalid":
        this.#end(follower, validation);
        break;
      case "unavailable":
      case "stale":
        this.#onUnavailable(follower, validation);
        break;
    }
  }

  #onValid(
    follower: Follower,
    { session, superseded }: Extract<Validation, { kind: "valid" }>,
    { sourceEntry, matchesForMs = Infinity }: ValidationResult,
  ): void {
    // A response for a followed session carries no session data, so the known deadlines may be old.
    const hasSessionData = session !== follower.session;
    follower.session = session;
    follower.tokenFamily = sourceEntry?.snapshot.tokenFamily;
    if (sourceEntry !== undefined && hasSessionData && !superseded) {
      const { sentAt, snapshot } = sourceEntry;
      follower.authorityTime = { ms: deadlineMs(session) - snapshot.validForMs, at: sentAt };
    }
    // The token is still valid, so no defensive rotation has replaced it.
    if (follower.rotation === "defensive") follower.rotation = "none";
    // Only a periodic rotation gives the old token a grace period.
    if (superseded && follower.rotation === "none") follower.rotation = "periodic";
    const partition = this.#options.partitions()[partitionOf(follower.sessionId)];
    // A cached result can be from before a reset that hid a revocation or a defensive rotation.
    const isBeforeReset =
      sourceEntry !== undefined &&
      partition?.appliedRevision !== undefined &&
      !partition.covers(sourceEntry.snapshot.asOf);
    if (isBeforeReset) follower.rotation = "defensive";
    follower.failingSinceMs = undefined;
    follower.dueSinceMs = undefined;
    follower.backoff.reset();
    // Recheck at the deadline instead of aborting: the authority's clock decides, and activity
    // elsewhere may have extended the session.
    const remainingMs = this.#remainingMs(session, sourceEntry, follower.authorityTime);
    // Wait for events only if the partition has a lease, whose expiry reveals an outage. It has none
    // until the first Sync after a reset, or if Syncs are rejected because of another tenant.
    const hasEvents = partition?.lease !== undefined && this.#options.isCovered(follower.tenantId);
    const delayMs = hasEvents && !isBeforeReset ? Math.min(remainingMs, matchesForMs) : 0;
    if (follower.listener !== undefined) follower.listener.isOutdated = !hasEvents || isBeforeReset;
    this.#scheduleCheck(follower, Math.max(delayMs, this.#options.boundMs()));
  }

  /**
   * Returns how long the session stays valid, without comparing this machine's clock with the
   * authority's. A session that was read by id has only absolute deadlines, so these are compared
   * with the authority's time as derived from an earlier response.
   */
  #remainingMs(
    session: Session,
    sourceEntry: ValidationResult["sourceEntry"],
    authorityTime: Follower["authorityTime"],
  ): number {
    const now = instantOf(this.#options.clock);
    if (sourceEntry !== undefined)
      return sourceEntry.snapshot.validForMs - ageMs(sourceEntry.sentAt, now);
    if (authorityTime === undefined) return REFRESH_MS;
    return deadlineMs(session) - authorityTime.ms - ageMs(authorityTime.at, now);
  }

  #onUnavailable(follower: Follower, verdict: Validation): void {
    const nowMs = this.#options.clock.monotonicMs();
    follower.check = "none";
    follower.failingSinceMs ??= nowMs;
    if (nowMs - follower.failingSinceMs >= this.#options.unprovenMaxMs) {
      this.#end(follower, verdict);
    } else {
      this.#scheduleCheck(follower, follower.backoff.nextMs());
    }
  }

  #end(follower: Follower, verdict: Validation): void {
    // Another follower's listener may have closed this one.
    if (!this.#index.has(follower)) return;
    this.#remove(follower);
    callService(() => {
      follower.controller.abort(verdict);
    });
  }

  #remove(follower: Follower): void {
    this.#index.delete(follower);
    this.#queue.delete(follower);
    follower.timer?.cancel();
  }
}

/** Returns the earlier of a session's idle and absolute deadlines, on the authority's clock. */
function deadlineMs({ idleExpiresAtMs, absoluteExpiresAtMs }: Session): number {
  return Math.min(idleExpiresAtMs ?? Infinity, absoluteExpiresAtMs);
}

/** Marks a recheck in flight as outdated, so that it is repeated. */
function markOutdated(follower: Follower): void {
  if (follower.check === "running") follower.check = "outdated";
}
