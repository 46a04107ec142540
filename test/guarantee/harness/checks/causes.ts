import { episodeAt } from "../faults/fault.js";
import type { Recorded, Returned, Sent } from "../history.js";
import type { Evidence } from "./evidence.js";
import { isCovered } from "./lifetimes.js";
import { type Finding, find } from "./violation.js";

/** An answer that is no. */
interface Refusal {
  readonly by: string;
  readonly ticket: string;
  readonly answer: string;
  readonly atMs: number;
}

/**
 * Nobody is logged out without a cause: "cannot tell" is never "invalid". A call that was sent is a
 * cause, whatever became of it, for as long as it could still take effect.
 */
export function checkCauses(evidence: Evidence): Finding {
  const causes = new Causes(evidence);
  const explained = new Set<Refusal>();
  const refusals = evidence.history.flatMap((record) => {
    if (record.kind === "sent") causes.add(record);
    const refusal = refusalIn(record, causes);
    if (refusal === undefined) return [];
    if (causes.explain(refusal)) explained.add(refusal);
    return [refusal];
  });
  return find("F-29", refusals, (refusal) => {
    if (explained.has(refusal)) return undefined;
    const { by, ticket, answer, atMs } = refusal;
    const sentence = `${by} was told that ${ticket} is ${answer}, and nobody had ended it`;
    return { atMs, sentence };
  });
}

function refusalIn(record: Recorded, causes: Causes): Refusal | undefined {
  const { by } = record;
  if (record.kind === "validated" && isRefusal(record.answer)) {
    const { ticket, answer, answeredMs: atMs } = record;
    return { by, ticket, answer, atMs };
  }
  if (record.kind === "unfollowed" && isRefusal(record.answer)) {
    const { call, answer, atMs } = record;
    return { by, ticket: causes.ticketOf(call), answer, atMs };
  }
  return undefined;
}

function isRefusal(answer: string): boolean {
  return answer !== "valid" && answer !== "unavailable";
}

class Causes {
  readonly #evidence: Evidence;
  readonly #sent = new Map<string, Sent>();
  readonly #returned: ReadonlyMap<string, Returned>;
  /** Sessions that somebody tried to end. */
  readonly #ended = new Set<string>();
  /** Sessions with a token that somebody tried to replace. An old one that comes back ends them. */
  readonly #rotated = new Set<string>();
  readonly #subjects: Sent[] = [];

  constructor(evidence: Evidence) {
    this.#evidence = evidence;
    this.#returned = new Map(
      evidence.history.flatMap((record) =>
        record.kind === "returned" ? [[record.call, record]] : [],
      ),
    );
  }

  add(sent: Sent): void {
    this.#sent.set(sent.call, sent);
    const sessionId = sent.ticket?.sessionId ?? "";
    if (sent.operation === "revoke" || sent.operation === "revoke-everywhere") {
      this.#ended.add(sessionId);
    }
    if (sent.operation === "log-in" || sent.operation === "rotate") this.#rotated.add(sessionId);
    if (sent.operation === "revoke-subject") this.#subjects.push(sent);
  }

  /** The token that a call was about. */
  ticketOf(call: string): string {
    return this.#sent.get(call)?.ticket?.id ?? "";
  }

  explain({ ticket, answer, atMs }: Refusal): boolean {
    const session = this.#evidence.lives.sessionOf(ticket);
    if (session === undefined) return true;
    const { sessionId, begunMs, createdMs, lifeMs } = session;
    // Whatever is said of a session whose time is over logs nobody out.
    if (lifeMs !== null && atMs > begunMs + lifeMs) return true;
    const past = this.#evidence.episodes.filter(
      ({ beganMs, wellMs }) => beganMs <= atMs && createdMs <= wellMs,
    );
    switch (answer) {
      case "revoked":
        return (
          this.#ended.has(sessionId) ||
          this.#rotated.has(sessionId) ||
          // A login that began after the call was over is none of those that it ended.
          this.#subjects.some((sent) => isCovered(session, sent) && this.#untilMs(sent) > begunMs)
        );
      case "rotated":
        return this.#rotated.has(sessionId);
      case "not-found":
        // Of tokens that were replaced a session remembers the latest.
        return (
          this.#rotated.has(sessionId) ||
          past.some(({ fault }) => fault.loses !== undefined || fault.expires === true)
        );
      case "expired-idle":
      case "expired-absolute":
        return lifeMs !== null || past.some(({ fault }) => fault.expires === true);
      default:
        return false;
    }
  }

  /**
   * The instant until which a call could take effect. One without a certain answer may have been held
   * on its way until the fault was over.
   */
  #untilMs({ call, atMs }: Sent): number {
    const returned = this.#returned.get(call);
    if (returned !== undefined && returned.outcome !== "unknown") return returned.atMs;
    const { episodes, boundMs } = this.#evidence;
    return (episodeAt(episodes, returned?.atMs ?? atMs)?.wellMs ?? Infinity) + boundMs;
  }
}
