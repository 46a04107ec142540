import { BoundedMap } from "../base/bounded-map.ts";
import type { Instant } from "../base/instant.ts";
import type { Session } from "../base/session.ts";

type Owner = Pick<Session, "tenantId" | "subject">;

/** The `sendSequence` of a signed session, for which this client has sent no request (P-165). */
export const SIGNED_SEQUENCE = 0;

/** When a request was sent, or a mutation completed. */
export interface SendOrder {
  readonly sendSequence: number;
  readonly sentAt: Pick<Instant, "monotonicMs">;
}

/** True if `one` is certainly later. Only a signed session needs the clock for this. */
export function isSentAfter(one: SendOrder, other: SendOrder): boolean {
  return one.sendSequence === SIGNED_SEQUENCE || other.sendSequence === SIGNED_SEQUENCE
    ? one.sentAt.monotonicMs > other.sentAt.monotonicMs
    : one.sendSequence > other.sendSequence;
}

/**
 * Orders this client's validation requests relative to its own completed mutations, using a counter
 * instead of a clock.
 *
 * A request that was sent before a mutation of the same session completed may not reflect that
 * mutation, whatever its `as_of` says, because the two can use different connections. Its response
 * is not cached, and later callers do not join the request.
 */
export class MutationOrder {
  #lastSequence = SIGNED_SEQUENCE;
  #lastForAll: SendOrder = { sendSequence: SIGNED_SEQUENCE, sentAt: { monotonicMs: -Infinity } };
  #lastForAnySubject = this.#lastForAll;
  /** By session id or `keyOf` a subject. */
  readonly #completions: BoundedMap<string, SendOrder>;

  /** Remembers the last completion for `capacity` sessions and subjects. */
  constructor(capacity: number) {
    this.#completions = new BoundedMap(capacity, (completion) => {
      // After a completion is evicted, conservatively assume that it applied to every session.
      const { sendSequence, sentAt } = this.#lastForAll;
      this.#lastForAll = {
        sendSequence: Math.max(sendSequence, completion.sendSequence),
        sentAt: { monotonicMs: Math.max(sentAt.monotonicMs, completion.sentAt.monotonicMs) },
      };
    });
  }

  /** Returns the sequence number of a request that is sent now. */
  nextSequence(): number {
    this.#lastSequence += 1;
    return this.#lastSequence;
  }

  recordCompletion(sessionId: string, now: Instant): void {
    this.#completions.set(sessionId, { sendSequence: this.nextSequence(), sentAt: now });
  }

  /** Records a completed mutation that may affect any session of one subject. */
  recordCompletionForSubject(owner: Owner, now: Instant): void {
    this.#lastForAnySubject = { sendSequence: this.nextSequence(), sentAt: now };
    this.#completions.set(keyOf(owner), this.#lastForAnySubject);
  }

  /**
   * Records a completed mutation that may affect any session. Without `now`, it only disqualifies the
   * requests in flight.
   */
  recordCompletionForAll(now: SendOrder["sentAt"] = this.#lastForAll.sentAt): void {
    this.#lastForAll = { sendSequence: this.nextSequence(), sentAt: now };
  }

  /**
   * True if a request was sent after every mutation of the session completed. While its subject is
   * unknown, a mutation of any subject counts.
   */
  isAfterMutations(request: SendOrder, sessionId: string, owner?: Owner): boolean {
    // Most requests follow the mutations of all subjects, which saves building a key.
    const ofSubject =
      owner === undefined || isSentAfter(request, this.#lastForAnySubject)
        ? this.#lastForAnySubject
        : this.#completions.get(keyOf(owner));
    return [this.#lastForAll, ofSubject, this.#completions.get(sessionId)].every(
      (completion) => completion === undefined || isSentAfter(request, completion),
    );
  }
}

function keyOf({ tenantId, subject }: Owner): string {
  return JSON.stringify([tenantId, subject]);
}
