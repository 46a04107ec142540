import { BoundedMap } from "../base/bounded-map.ts";
import { TIMER_MAX_MS, type Clock, type Timer } from "../base/clock.ts";
import { retryAfterMsOf, toSessionAuthorityError } from "../base/errors.ts";
import type { RevocationEvent } from "../base/event.ts";
import { ageMs, instantOf } from "../base/instant.ts";
import type { Session, SessionEnd, ValidationReply } from "../base/session.ts";
import { ByteBudget } from "../cache/byte-budget.ts";
import { cutoffRuleOf, sessionEndOf } from "../cache/cutoffs.ts";
import { EntryTable, type SessionSnapshot } from "../cache/entry-table.ts";
import type { LogChanges } from "../cache/log-follower.ts";
import type { ValidationCache } from "../cache/validation-cache.ts";
import type { PendingValidation, ResponseVerdict } from "../cache/verdict.ts";
import type { FollowTarget } from "../validation/validation-input.ts";
import type { SourceEntry } from "../validation/validation.ts";
import { PacedQueue } from "./paced-queue.ts";

/**
 * The retry delay after a poll that returned neither an end nor a deadline, in ms. It doubles from
 * the longest delay that the authority may request up to half the default retention of an ended
 * session.
 */
const RETRY_MIN_MS = 5_000;
const RETRY_MAX_MS = 5 * 60_000;
/**
 * The number of reported ends to remember. A record is needed only while an older response is in
 * flight.
 */
const NOTIFIED_MAX = 10_000;
/** Bounds the tracked attributes. It is generous, because a dropped session's end is not reported. */
const MEAN_BYTES_MAX = 24_576;

interface ExpiryTrackerOptions {
  readonly clock: Clock;
  readonly cache: ValidationCache;
  readonly sessionsMax: number;
  /** Checks a session with the authority, without a token and without counting as activity. */
  peek(followed: FollowTarget): Promise<ValidationReply>;
  notify(ended: EndedSession): void;
}

interface TrackedSession {
  readonly snapshot: SessionSnapshot;
  timer: Timer | undefined;
  retryMs: number;
  /** The session's idle expiry, while the session can still be recovered. */
  idleExpiry: SessionEnd | undefined;
}

/**
 * Detects the end of each session that this client found valid, and reports it once (P-110).
 *
 * The sessions are tracked separately from the cache, which also evicts live sessions. Revocations
 * arrive as events. An expiry has no event, and another service may have extended the session, so
 * the authority is polled at the session's deadline.
 */
export class ExpiryTracker {
  readonly #options: ExpiryTrackerOptions;
  readonly #sessions: EntryTable<TrackedSession>;
  readonly #pollQueue: PacedQueue<TrackedSession>;
  readonly #notified = new BoundedMap<string, true>(NOTIFIED_MAX, () => undefined);
  #dropped = 0;
  #isStarted = false;

  constructor(options: ExpiryTrackerOptions) {
    this.#options = options;
    this.#pollQueue = new PacedQueue(options.clock, async (tracked) => await this.#poll(tracked));
    this.#sessions = new EntryTable(
      options.sessionsMax,
      (tracked) => {
        this.#dropped += 1;
        this.#unschedule(tracked);
      },
      new ByteBudget(options.sessionsMax * MEAN_BYTES_MAX),
    );
  }

  /**
   * The number of tracked sessions, and the number that were dropped because the table was full.
   */
  get counts(): { readonly sessions: number; readonly dropped: number } {
    return { sessions: this.#sessions.size, dropped: this.#dropped };
  }

  /**
   * Starts tracking with the sessions that are in the cache. Before this, nothing is tracked or
   * polled.
   */
  start(): void {
    if (this.#isStarted) return;
    this.#isStarted = true;
    for (const entry of this.#options.cache.entries()) this.#track(entry);
  }

  /** Forgets all sessions. */
  stop(): void {
    this.#isStarted = false;
    for (const { timer } of this.#sessions.values()) timer?.cancel();
    this.#sessions.clear();
    this.#pollQueue.clear();
    this.#notified.clear();
  }

  /** Starts tracking the session in a validation response, if it is valid. */
  onResponse(request: PendingValidation, reply: ValidationReply): void {
    if (!this.#isStarted) return;
    const { cache, clock } = this.#options;
    const verdict = cache.checkResponse(request, reply, instantOf(clock));
    if (verdict.kind === "accept")
      this.#track({ snapshot: verdict.snapshot, sentAt: request.sentAt });
  }

  /** Starts tracking a session that entered the cache without a response. */
  onEntry(entry: SourceEntry): void {
    if (this.#isStarted) this.#track(entry);
  }

  /**
   * Reports the sessions that events have ended, and polls those whose event may have been missed.
   */
  onChanges({ events, resets }: LogChanges): void {
    if (this.#sessions.size === 0) return;
    for (const event of events) this.#onEvent(event);
    for (const { partition } of resets) {
      for (const tracked of this.#sessions.entriesOfPartition(partition))
        this.#pollQueue.add(tracked);
    }
  }

  #onEvent(event: RevocationEvent): void {
    const { kind, target, tenantId, revision } = event;
    if (target.kind === "session") {
      const tracked = this.#sessions.get(target.sessionId);
      if (tracked !== undefined && kind === "revoked")
        this.#end(tracked, "revoked", sessionEndOf(event));
      // An update may have shortened the idle timeout. A rotation moves no deadline.
      else if (tracked !== undefined && event.trigger === undefined) this.#pollQueue.add(tracked);
      return;
    }
    const endsSession = cutoffRuleOf(event);
    const affected =
      target.kind === "subject"
        ? this.#sessions.entriesOfSubject(tenantId, target.subject)
        : this.#sessions.entriesOfPartition(revision.partition);
    for (const tracked of affected) {
      const { session, issued } = tracked.snapshot;
      if (target.kind === "tenant" && session.tenantId !== tenantId) continue;
      if (kind === "changed") this.#pollQueue.add(tracked);
      else if (endsSession(session, issued)) this.#end(tracked, "revoked", sessionEndOf(event));
    }
  }

  #track(sourceEntry: SourceEntry): void {
    const { snapshot } = sourceEntry;
    if (this.#notified.get(snapshot.session.sessionId) === true) return;
    const before = this.#sessions.get(snapshot.session.sessionId);
    if (before !== undefined) this.#unschedule(before);
    const tracked = {
      snapshot,
      timer: undefined,
      retryMs: RETRY_MIN_MS,
      idleExpiry: undefined,
    };
    this.#onLive(tracked, sourceEntry);
    this.#sessions.put(tracked);
  }

  /** Polls one session. Returns the retry delay that the authority requested, in ms. */
  async #poll(tracked: TrackedSession): Promise<number> {
    const { cache, clock } = this.#options;
    // The authority reports an end for any token family, so `issued` can stand in for an unknown
    // one.
    const { session, issued, tokenFamily = issued } = tracked.snapshot;
    const request = cache.beginValidation(session.sessionId, instantOf(clock));
    try {
      const reply = await this.#options.peek({ session, tokenFamily });
      if (!this.#has(tracked)) return 0;
      const verdict = cache.checkResponse(request, { ...reply, session }, instantOf(clock));
      if (verdict.kind === "discard") this.#retry(tracked);
      else if (verdict.kind === "deny") this.#onDenied(tracked, verdict, reply.recoverableForMs);
      else this.#onLive(tracked, { snapshot: verdict.snapshot, sentAt: request.sentAt });
      return 0;
    } catch (thrown) {
      if (this.#has(tracked)) this.#retry(tracked);
      return retryAfterMsOf(toSessionAuthorityError(thrown));
    }
  }

  #onLive(tracked: TrackedSession, { snapshot, sentAt }: SourceEntry): void {
    const { cache, clock } = this.#options;
    // An event may have overtaken the response, or have been missed, so poll immediately.
    const isOutdated = cache.isOutdated(snapshot.session, snapshot.asOf);
    tracked.retryMs = RETRY_MIN_MS;
    this.#schedulePoll(
      tracked,
      isOutdated ? 0 : snapshot.validForMs - ageMs(sentAt, instantOf(clock)),
    );
  }

  #onDenied(
    tracked: TrackedSession,
    { outcome, ended }: Extract<ResponseVerdict, { kind: "deny" }>,
    recoverableForMs = 0,
  ): void {
    if (recoverableForMs > 0) {
      tracked.idleExpiry = ended;
      this.#schedulePoll(tracked, recoverableForMs);
    } else if (outcome === "not-found") {
      // The authority deletes a record when its recovery window has closed.
      this.#end(tracked, tracked.idleExpiry ? "expired-idle" : outcome, tracked.idleExpiry);
    } else if (outcome === "expired-idle" || outcome === "expired-absolute") {
      this.#end(tracked, outcome, ended);
    } else if (outcome === "revoked" || ended?.reason === "replaced") {
      this.#end(tracked, "revoked", ended);
    } else {
      // The session is live with another token family.
      this.#retry(tracked);
    }
  }

  #retry(tracked: TrackedSession): void {
    this.#schedulePoll(tracked, tracked.retryMs);
    tracked.retryMs = Math.min(2 * tracked.retryMs, RETRY_MAX_MS);
  }

  #schedulePoll(tracked: TrackedSession, delayMs: number): void {
    tracked.timer?.cancel();
    tracked.timer = this.#options.clock.setTimer(
      Math.min(Math.max(0, delayMs), TIMER_MAX_MS),
      () => {
        this.#pollQueue.add(tracked);
      },
    );
  }

  #end(tracked: TrackedSession, cause: EndedSession["cause"], ended: SessionEnd | undefined): void {
    if (!this.#has(tracked)) return;
    const { session } = tracked.snapshot;
    this.#unschedule(tracked);
    this.#sessions.drop(session.sessionId);
    this.#notified.set(session.sessionId, true);
    // The response can arrive before the event, and a listener must not find the session still
    // cached.
    this.#options.cache.drop(session.sessionId);
    this.#options.notify({
      session,
      cause: ended?.reason === "replaced" ? "replaced" : cause,
      ended,
    });
  }

  #has(tracked: TrackedSession): boolean {
    return this.#sessions.get(tracked.snapshot.session.sessionId) === tracked;
  }

  #unschedule(tracked: TrackedSession): void {
    tracked.timer?.cancel();
    this.#pollQueue.delete(tracked);
  }
}

/** The notification that an `onEnded` listener receives when a session ends. */
export interface EndedSession {
  /** The session as this client last saw it while it was valid. */
  readonly session: Session;
  /**
   * Why the session ended.
   *
   * - `revoked`: it was revoked, alone or with its subject or tenant. `ended.reason` says why.
   * - `replaced`: it continues under a new id after a login or a recovery. The user is not logged
   *   out.
   * - `expired-idle`: it expired through inactivity and can no longer be recovered.
   * - `expired-absolute`: it reached its absolute deadline.
   * - `not-found`: its record had already been deleted when the SDK checked.
   */
  readonly cause: "revoked" | "replaced" | "expired-idle" | "expired-absolute" | "not-found";
  /** When and why the session ended. It is `undefined` if `cause` is `not-found`. */
  readonly ended: SessionEnd | undefined;
}
