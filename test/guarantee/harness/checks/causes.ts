import { episodeAt } from "../faults/fault.ts";
import type { HistoryRecord, CallReturned, CallSent } from "../history.ts";
import type { Evidence } from "./evidence.ts";
import { isCovered } from "./lifetimes.ts";
import { type CheckResult, checkCases } from "./violation.ts";

interface Rejection {
  readonly by: string;
  readonly ticket: string;
  readonly answer: string;
  readonly atMs: number;
}

/**
 * F-29: every rejection has a cause, so an outage is never reported as "invalid". A call counts as
 * a cause for as long as it could take effect, whatever its outcome.
 */
export function checkCauses(evidence: Evidence): CheckResult {
  const causes = new Causes(evidence);
  const explained = new Set<Rejection>();
  const rejections = evidence.history.flatMap((record) => {
    if (record.kind === "sent") causes.add(record);
    const rejection = rejectionIn(record, causes);
    if (rejection === undefined) return [];
    if (causes.explain(rejection)) explained.add(rejection);
    return [rejection];
  });
  return checkCases("F-29", rejections, (rejection) => {
    if (explained.has(rejection)) return undefined;
    const { by, ticket, answer, atMs } = rejection;
    const sentence = `${by} rejected ${ticket} as ${answer} without a cause`;
    return { atMs, sentence };
  });
}

function rejectionIn(record: HistoryRecord, causes: Causes): Rejection | undefined {
  const { by } = record;
  if (record.kind === "validated" && isRejection(record.answer)) {
    const { ticket, answer, answeredMs: atMs } = record;
    return { by, ticket, answer, atMs };
  }
  if (record.kind === "unfollowed" && isRejection(record.answer)) {
    const { call, answer, atMs } = record;
    return { by, ticket: causes.ticketOf(call), answer, atMs };
  }
  return undefined;
}

function isRejection(answer: string): boolean {
  return answer !== "valid" && answer !== "unavailable";
}

class Causes {
  readonly #evidence: Evidence;
  readonly #sent = new Map<string, CallSent>();
  readonly #returned: ReadonlyMap<string, CallReturned>;
  /** Sessions for which a revocation was sent. */
  readonly #ended = new Set<string>();
  /** Sessions for which a rotation was sent. Reuse of the old token revokes them. */
  readonly #rotated = new Set<string>();
  /** Sessions for which a login was sent. No other rotation here ends a delegation token. */
  readonly #loggedIn = new Set<string>();
  readonly #subjects: CallSent[] = [];

  constructor(evidence: Evidence) {
    this.#evidence = evidence;
    this.#returned = new Map(
      evidence.history.flatMap((record) =>
        record.kind === "returned" ? [[record.call, record]] : [],
      ),
    );
  }

  add(sent: CallSent): void {
    this.#sent.set(sent.call, sent);
    const sessionId = sent.ticket?.sessionId ?? "";
    if (sent.operation === "revoke" || sent.operation === "revoke-everywhere") {
      this.#ended.add(sessionId);
    }
    if (sent.operation === "log-in" || sent.operation === "rotate") this.#rotated.add(sessionId);
    if (sent.operation === "log-in") this.#loggedIn.add(sessionId);
    if (sent.operation === "revoke-subject") this.#subjects.push(sent);
  }

  ticketOf(call: string): string {
    return this.#sent.get(call)?.ticket?.id ?? "";
  }

  explain({ ticket, answer, atMs }: Rejection): boolean {
    const session = this.#evidence.lifetimes.sessionOf(ticket);
    if (session === undefined) return true;
    const { sessionId, begunMs, createdMs, lifeMs } = session;
    // Any rejection of an expired session is justified.
    if (lifeMs !== null && atMs > begunMs + lifeMs) return true;
    const expiry = this.#evidence.lifetimes.delegationExpiryOf(ticket);
    if (answer === "expired-absolute" && expiry && atMs > expiry.earliestMs) return true;
    const isRotated = (expiry ? this.#loggedIn : this.#rotated).has(sessionId);
    const past = this.#evidence.episodes.filter(
      ({ beganMs, wellMs }) => beganMs <= atMs && createdMs <= wellMs,
    );
    switch (answer) {
      case "revoked":
        return (
          this.#ended.has(sessionId) ||
          this.#rotated.has(sessionId) ||
          // The revocation cannot affect a session whose creation began after it finished.
          this.#subjects.some((sent) => isCovered(session, sent) && this.#untilMs(sent) > begunMs)
        );
      case "rotated":
        return isRotated;
      case "not-found":
        // A session remembers only its most recent rotated tokens.
        return (
          isRotated || past.some(({ fault }) => fault.loses !== undefined || fault.expires === true)
        );
      case "expired-idle":
      case "expired-absolute":
        return lifeMs !== null || past.some(({ fault }) => fault.expires === true);
      default:
        return false;
    }
  }

  /**
   * The latest time at which a call could take effect. A call with an unknown outcome may have been
   * delayed until the fault ended.
   */
  #untilMs({ call, atMs }: CallSent): number {
    const returned = this.#returned.get(call);
    if (returned !== undefined && returned.outcome !== "unknown") return returned.atMs;
    const { episodes, boundMs } = this.#evidence;
    return (episodeAt(episodes, returned?.atMs ?? atMs)?.wellMs ?? Infinity) + boundMs;
  }
}
