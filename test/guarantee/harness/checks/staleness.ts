import type { Recorded, Validated } from "../history.js";
import type { Evidence } from "./evidence.js";
import { type Finding, find } from "./violation.js";

/** An acceptance of a token after its end. */
interface StaleAccept {
  readonly by: string;
  readonly ticket: string;
  /** The instant before the validation. */
  readonly atMs: number;
  readonly endedMs: number;
}

/** Finds the acceptances of tokens that had ended when the validation was called. */
export function findStaleAccepts({ history, lives }: Evidence): StaleAccept[] {
  return answersAfter(history, (ticket) => lives.endOf(ticket))
    .filter(({ answer }) => answer === "valid")
    .map(({ by, ticket, lastMs }) => ({
      by,
      ticket,
      atMs: lastMs,
      endedMs: lives.endOf(ticket),
    }));
}

/** I1: nobody accepts a token later than the bound after its end. */
export function checkBound({ history, lives, boundMs, graceMs }: Evidence): Finding {
  const answers = answersAfter(history, (ticket) => lives.endOf(ticket));
  return find("I1", answers, ({ by, ticket, answer, lastMs: atMs }) => {
    const endedMs = lives.endOf(ticket);
    const lateMs = atMs - endedMs;
    if (answer !== "valid" || lateMs <= boundMs + graceMs({ ticket, endedMs, atMs }))
      return undefined;
    return { atMs, sentence: `${by} accepted ${ticket} ${lateMs.toFixed(1)} ms after its end` };
  });
}

/** R1, I4: no answer claims to be true of an instant at which the token had ended. */
export function checkProof({ history, lives, graceMs }: Evidence): Finding {
  const answers = answersAfter(history, (ticket) => lives.endOf(ticket));
  return find("R1", answers, ({ by, ticket, answer, source, provenMs, lastMs: atMs }) => {
    const endedMs = lives.endOf(ticket);
    const lateMs = provenMs - endedMs;
    if (answer !== "valid" || lateMs <= 0 || lateMs <= graceMs({ ticket, endedMs, atMs }))
      return undefined;
    const sentence = `${by} was told by the ${source} that ${ticket} was valid ${lateMs.toFixed(1)} ms after its end`;
    return { atMs, sentence };
  });
}

/**
 * I13: nobody accepts a session later than its revocation's answer said, which is at once where it
 * was EVERYWHERE.
 */
export function checkBarrier({ history, lives, graceMs }: Evidence): Finding {
  const answers = answersAfter(history, (ticket) => lives.barrierOf(ticket));
  return find("I13", answers, ({ by, ticket, answer, lastMs: atMs }) => {
    const lateMs = atMs - lives.barrierOf(ticket);
    const endedMs = lives.endOf(ticket);
    if (answer !== "valid" || lateMs <= graceMs({ ticket, endedMs, atMs })) return undefined;
    return {
      atMs,
      sentence: `${by} accepted ${ticket} ${lateMs.toFixed(1)} ms after nobody was to`,
    };
  });
}

/** I12: nobody accepts a session after its deadline. */
export function checkDeadlines({ history, lives, carriedMs }: Evidence): Finding {
  const answers = answersAfter(history, (ticket) => lives.deadlineOf(ticket));
  return find("I12", answers, ({ by, ticket, answer, lastMs: atMs }) => {
    const lateMs = atMs - lives.deadlineOf(ticket);
    if (answer !== "valid" || lateMs <= carriedMs(atMs)) return undefined;
    return {
      atMs,
      sentence: `${by} accepted ${ticket} ${lateMs.toFixed(1)} ms after its deadline`,
    };
  });
}

/**
 * I2: a service never accepts a token again after a validation has rejected it. The exception is a
 * token whose periodic rotation Redis lost, because the authority does not replay those.
 */
export function checkResurrection({ history, graceMs, mayBeLost }: Evidence): Finding {
  const mayReturn = new Set(
    history.flatMap((record) =>
      record.kind === "sent" && record.operation === "rotate" && mayBeLost(record.atMs)
        ? [record.ticket?.id]
        : [],
    ),
  );
  const toldMs = new Map<string, number>();
  for (const { by, ticket, answer, answeredMs } of answersAfter(history, () => 0)) {
    if (answer === "valid" || (answer === "rotated" && mayReturn.has(ticket))) continue;
    const key = `${by} ${ticket}`;
    toldMs.set(key, Math.min(answeredMs, toldMs.get(key) ?? Infinity));
  }
  const told = answersAfter(history, () => 0).filter(
    ({ by, ticket, lastMs }) => lastMs > (toldMs.get(`${by} ${ticket}`) ?? Infinity),
  );
  return find("I2", told, ({ by, ticket, answer, lastMs: atMs }) => {
    const endedMs = toldMs.get(`${by} ${ticket}`) ?? Infinity;
    const sinceMs = atMs - endedMs;
    if (answer !== "valid" || sinceMs <= graceMs({ ticket, endedMs, atMs })) return undefined;
    const sentence = `${by} accepted ${ticket} ${sinceMs.toFixed(1)} ms after it was told of its end`;
    return { atMs, sentence };
  });
}

/** I10, P-50: an answer that has to know of a revocation does, whoever is asked. */
export function checkRevisions({ history, graceMs }: Evidence): Finding {
  const answers = history.filter((record) => record.kind === "asked-since");
  return find("I10", answers, ({ by, ticket, revokedMs: endedMs, answer, atMs }) => {
    if (answer !== "valid" || graceMs({ ticket, endedMs, atMs }) > 0) return undefined;
    const sentence = `${by} accepted ${ticket} by an answer that had to know of its revocation`;
    return { atMs, sentence };
  });
}

/** P-04: no answer, from memory neither, passes over a condition. */
export function checkConditions({ history }: Evidence): Finding {
  const answers = history.filter((record) => record.kind === "asked-too-much");
  return find("P-04", answers, ({ by, ticket, answer, atMs }) =>
    answer === "valid"
      ? { atMs, sentence: `${by} accepted ${ticket}, which does not meet the condition` }
      : undefined,
  );
}

/** The answers about a token, one way or the other, to questions later than an instant. */
function answersAfter(
  history: readonly Recorded[],
  instantOf: (ticket: string) => number,
): Recorded<Validated>[] {
  return history.filter(
    (record): record is Recorded<Validated> =>
      record.kind === "validated" &&
      record.answer !== "unavailable" &&
      record.lastMs > instantOf(record.ticket),
  );
}
