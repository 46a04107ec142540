import { BoundedMap } from "../base/bounded-map.js";
import { TIMER_MAX_MS, type Clock, type Timer } from "../base/clock.js";
import { toSessionAuthorityError } from "../base/errors.js";
import type { RevocationEvent } from "../base/event.js";
import { ageMs, instantOf } from "../base/instant.js";
import { retryAfterMsOf } from "../base/retry-after.js";
import type { SessionEnd, ValidationReply } from "../base/session.js";
import { Cutoffs } from "../cache/cutoffs.js";
import { EntryTable, type Facts } from "../cache/entry-table.js";
import { endOf } from "../cache/event-applier.js";
import type { Changes } from "../cache/log-follower.js";
import type { ValidationCache } from "../cache/validation-cache.js";
import { isBelow, type PendingValidation, type Verdict } from "../cache/verdict.js";
import type { Followed } from "../validating/validation-input.js";
import type { Grounds } from "../validating/validation-result.js";
import type { EndedSession } from "./ended-session.js";
import { mayConcern } from "./followers.js";
import { PacedQueue } from "./paced-queue.js";

/**
 * The pause after a request that told neither an end nor a time, in ms. It doubles from the
 * longest that an authority may ask for to half of the usual retention of an ended session.
 */
const RETRY_MIN_MS = 5_000;
const RETRY_MAX_MS = 5 * 60_000;
/** The ends that are remembered as told. One is needed only while an older answer is on its way. */
const NOTIFIED_MAX = 10_000;

/** The parts, the bound and the functions that it uses. */
interface AwaitedEndsOptions {
  readonly clock: Clock;
  readonly cache: ValidationCache;
  readonly sessionsMax: number;
  /** Asks the authority about a session, without a token and without using it. */
  peek(followed: Followed): Promise<ValidationReply>;
  notify(ended: EndedSession): void;
}

/** A session whose end is awaited. */
interface Awaited {
  readonly facts: Facts;
  timer: Timer | undefined;
  retryMs: number;
  /** Its expiry, while it can still be recovered. */
  idledOut: SessionEnd | undefined;
}

/**
 * Finds the ends of the sessions that were found valid here, each once (P-110). They are kept apart
 * from the cache, which drops entries of sessions that live. Events tell revocations. An expiry has
 * no event, and another service may have used the session, so at its deadline the authority is asked.
 */
export class AwaitedEnds {
  readonly #options: AwaitedEndsOptions;
  readonly #sessions: EntryTable<Awaited>;
  readonly #due: PacedQueue<Awaited>;
  readonly #notified = new BoundedMap<string, true>(NOTIFIED_MAX, () => undefined);
  #dropped = 0;
  #isStarted = false;

  constructor(options: AwaitedEndsOptions) {
    this.#options = options;
    this.#due = new PacedQueue(options.clock, async (awaited) => await this.#ask(awaited));
    this.#sessions = new EntryTable(options.sessionsMax, (awaited) => {
      this.#dropped += 1;
      this.#unschedule(awaited);
    });
  }

  /** The sessions whose ends are awaited, and those given up for lack of room. */
  get counts(): { readonly sessions: number; readonly dropped: number } {
    return { sessions: this.#sessions.size, dropped: this.#dropped };
  }

  /** Begins with what the cache holds. Until then nothing is kept and nothing asked. */
  start(): void {
    if (this.#isStarted) return;
    this.#isStarted = true;
    for (const entry of this.#options.cache.entries()) this.#hold(entry);
  }

  /** Forgets all sessions. */
  stop(): void {
    this.#isStarted = false;
    for (const { timer } of this.#sessions.values()) timer?.cancel();
    this.#sessions.clear();
    this.#due.clear();
    this.#notified.clear();
  }

  /** Holds the session of an answer about a token, if that is valid. */
  onAnswer(request: PendingValidation, reply: ValidationReply): void {
    if (!this.#isStarted) return;
    const { cache, clock } = this.#options;
    const verdict = cache.judge(request, reply, instantOf(clock));
    if (verdict.kind === "accept") this.#hold({ facts: verdict.facts, sentAt: request.sentAt });
  }

  /** Tells the ends that events name, and asks where one may have been missed. */
  onChanges({ events, resets }: Changes): void {
    if (this.#sessions.size === 0) return;
    for (const event of events) this.#onEvent(event);
    for (const { partition } of resets) {
      for (const awaited of this.#sessions.ofPartition(partition)) this.#due.add(awaited);
    }
  }

  #onEvent(event: RevocationEvent): void {
    const { kind, target, tenantId, revision } = event;
    if (target.kind === "session") {
      const awaited = this.#sessions.get(target.sessionId);
      if (awaited !== undefined && kind === "revoked") this.#end(awaited, "revoked", endOf(event));
      return;
    }
    const { hasEnded } = new Cutoffs(0, () => undefined).apply(event);
    const concerned =
      target.kind === "subject"
        ? this.#sessions.ofSubject(tenantId, target.subject)
        : this.#sessions.ofPartition(revision.partition);
    for (const awaited of concerned.filter(({ facts }) => mayConcern(event, facts.session))) {
      const { session, issued } = awaited.facts;
      if (kind === "changed") this.#due.add(awaited);
      else if (hasEnded(session, issued)) this.#end(awaited, "revoked", endOf(event));
    }
  }

  #hold(grounds: Grounds): void {
    const { facts } = grounds;
    if (this.#notified.get(facts.session.sessionId) === true) return;
    const before = this.#sessions.get(facts.session.sessionId);
    if (before !== undefined) this.#unschedule(before);
    const awaited = { facts, timer: undefined, retryMs: RETRY_MIN_MS, idledOut: undefined };
    this.#onLive(awaited, grounds);
    this.#sessions.put(awaited);
  }

  /** Asks once. Returns the pause that the authority asked for, in ms. */
  async #ask(awaited: Awaited): Promise<number> {
    const { cache, clock } = this.#options;
    // An end is told whatever the family, so any revision does where none is known.
    const { session, issued, tokenFamily = issued } = awaited.facts;
    const request = cache.ask(session.sessionId, instantOf(clock));
    try {
      const reply = await this.#options.peek({ session, tokenFamily });
      if (!this.#has(awaited)) return 0;
      const verdict = cache.judge(request, { ...reply, session }, instantOf(clock));
      if (verdict.kind === "discard") this.#retry(awaited);
      else if (verdict.kind === "deny") this.#onNo(awaited, verdict, reply.recoverableForMs);
      else this.#onLive(awaited, { facts: verdict.facts, sentAt: request.sentAt });
      return 0;
    } catch (thrown) {
      if (this.#has(awaited)) this.#retry(awaited);
      return retryAfterMsOf(toSessionAuthorityError(thrown));
    }
  }

  #onLive(awaited: Awaited, { facts, sentAt }: Grounds): void {
    const { cache, clock } = this.#options;
    // An answer from below the floor may have been overtaken by an event that nobody heard.
    const isOvertaken = isBelow(facts.asOf, cache.partitions[facts.asOf.partition]?.floor);
    awaited.retryMs = RETRY_MIN_MS;
    this.#askIn(awaited, isOvertaken ? 0 : facts.validForMs - ageMs(sentAt, instantOf(clock)));
  }

  #onNo(
    awaited: Awaited,
    { outcome, ended }: Extract<Verdict, { kind: "deny" }>,
    recoverableForMs = 0,
  ): void {
    if (recoverableForMs > 0) {
      awaited.idledOut = ended;
      this.#askIn(awaited, recoverableForMs);
    } else if (outcome === "not-found") {
      // A record goes when its time for a recovery is over.
      this.#end(awaited, awaited.idledOut ? "expired-idle" : outcome, awaited.idledOut);
    } else if (outcome === "expired-idle" || outcome === "expired-absolute") {
      this.#end(awaited, outcome, ended);
    } else if (outcome === "revoked" || ended?.reason === "replaced") {
      this.#end(awaited, "revoked", ended);
    } else {
      // It lives with another token family, or an authority of before cannot read the request.
      this.#retry(awaited);
    }
  }

  #retry(awaited: Awaited): void {
    this.#askIn(awaited, awaited.retryMs);
    awaited.retryMs = Math.min(2 * awaited.retryMs, RETRY_MAX_MS);
  }

  #askIn(awaited: Awaited, delayMs: number): void {
    awaited.timer?.cancel();
    awaited.timer = this.#options.clock.setTimer(
      Math.min(Math.max(0, delayMs), TIMER_MAX_MS),
      () => {
        this.#due.add(awaited);
      },
    );
  }

  #end(awaited: Awaited, cause: EndedSession["cause"], ended: SessionEnd | undefined): void {
    if (!this.#has(awaited)) return;
    const { session } = awaited.facts;
    this.#unschedule(awaited);
    this.#sessions.drop(session.sessionId);
    this.#notified.set(session.sessionId, true);
    // The answer may be ahead of its event, and a listener must not find the session valid.
    this.#options.cache.drop(session.sessionId);
    this.#options.notify({
      session,
      cause: ended?.reason === "replaced" ? "replaced" : cause,
      ended,
    });
  }

  #has(awaited: Awaited): boolean {
    return this.#sessions.get(awaited.facts.session.sessionId) === awaited;
  }

  #unschedule(awaited: Awaited): void {
    awaited.timer?.cancel();
    this.#due.delete(awaited);
  }
}
