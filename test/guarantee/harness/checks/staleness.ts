import type { HistoryRecord, ValidationRun } from "../history.ts";
import type { Evidence } from "./evidence.ts";
import { type CheckResult, checkCases } from "./violation.ts";

interface StaleAccept {
  readonly by: string;
  readonly ticket: string;
  /** The time just before the validation. */
  readonly atMs: number;
  readonly endedMs: number;
}

/** Finds the acceptances of tokens that had ended when the validation was called. */
export function findStaleAccepts({ history, lifetimes }: Evidence): StaleAccept[] {
  return resultsAfter(history, (ticket) => lifetimes.endOf(ticket))
    .filter(({ answer }) => answer === "valid")
    .map(({ by, ticket, lastMs }) => ({
      by,
      ticket,
      atMs: lastMs,
      endedMs: lifetimes.endOf(ticket),
    }));
}

/** I1: no service accepts a token more than the staleness bound after its invalidation. */
export function checkBound({ history, lifetimes, boundMs, graceMs }: Evidence): CheckResult {
  const results = resultsAfter(history, (ticket) => lifetimes.endOf(ticket));
  return checkCases("I1", results, ({ by, ticket, answer, lastMs: atMs }) => {
    const endedMs = lifetimes.endOf(ticket);
    const lateMs = atMs - endedMs;
    if (answer !== "valid" || lateMs <= boundMs + graceMs({ ticket, endedMs, atMs }))
      return undefined;
    return {
      atMs,
      sentence: `${by} accepted ${ticket} ${lateMs.toFixed(1)} ms after its invalidation`,
    };
  });
}

/** R1, I4: no result claims, through its `ageMs`, that a token was valid after its invalidation. */
export function checkProof({ history, lifetimes, graceMs }: Evidence): CheckResult {
  const results = resultsAfter(history, (ticket) => lifetimes.endOf(ticket));
  return checkCases("R1", results, ({ by, ticket, answer, source, provenMs, lastMs: atMs }) => {
    const endedMs = lifetimes.endOf(ticket);
    const lateMs = provenMs - endedMs;
    if (answer !== "valid" || lateMs <= 0 || lateMs <= graceMs({ ticket, endedMs, atMs }))
      return undefined;
    const sentence = `${by} got a result from the ${source} that claims ${ticket} was valid ${lateMs.toFixed(1)} ms after its invalidation`;
    return { atMs, sentence };
  });
}

/**
 * I13: no service accepts a session after its revocation's `effectiveWithinMs`, which is 0 for
 * EVERYWHERE.
 */
export function checkBarrier({ history, lifetimes, graceMs }: Evidence): CheckResult {
  const results = resultsAfter(history, (ticket) => lifetimes.barrierOf(ticket));
  return checkCases("I13", results, ({ by, ticket, answer, lastMs: atMs }) => {
    const lateMs = atMs - lifetimes.barrierOf(ticket);
    const endedMs = lifetimes.endOf(ticket);
    if (answer !== "valid" || lateMs <= graceMs({ ticket, endedMs, atMs })) return undefined;
    return {
      atMs,
      sentence: `${by} accepted ${ticket} ${lateMs.toFixed(1)} ms after its revocation was due to be effective`,
    };
  });
}

/** I12: no service accepts a session after its deadline. */
export function checkDeadlines({ history, lifetimes, expiryLagMs }: Evidence): CheckResult {
  const results = resultsAfter(history, (ticket) => lifetimes.deadlineOf(ticket));
  return checkCases("I12", results, ({ by, ticket, answer, lastMs: atMs }) => {
    const lateMs = atMs - lifetimes.deadlineOf(ticket);
    if (answer !== "valid" || lateMs <= expiryLagMs(atMs)) return undefined;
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
export function checkResurrection({ history, graceMs, mayBeLost }: Evidence): CheckResult {
  const mayReturn = new Set(
    history.flatMap((record) =>
      record.kind === "sent" && record.operation === "rotate" && mayBeLost(record.atMs)
        ? [record.ticket?.id]
        : [],
    ),
  );
  const rejectedMs = new Map<string, number>();
  for (const { by, ticket, answer, answeredMs } of resultsAfter(history, () => 0)) {
    if (answer === "valid" || (answer === "rotated" && mayReturn.has(ticket))) continue;
    const key = `${by} ${ticket}`;
    rejectedMs.set(key, Math.min(answeredMs, rejectedMs.get(key) ?? Infinity));
  }
  const afterRejection = resultsAfter(history, () => 0).filter(
    ({ by, ticket, lastMs }) => lastMs > (rejectedMs.get(`${by} ${ticket}`) ?? Infinity),
  );
  return checkCases("I2", afterRejection, ({ by, ticket, answer, lastMs: atMs }) => {
    const endedMs = rejectedMs.get(`${by} ${ticket}`) ?? Infinity;
    const sinceMs = atMs - endedMs;
    if (answer !== "valid" || sinceMs <= graceMs({ ticket, endedMs, atMs })) return undefined;
    const sentence = `${by} accepted ${ticket} ${sinceMs.toFixed(1)} ms after rejecting it`;
    return { atMs, sentence };
  });
}

/** I10, P-50: every service rejects a token if `minRevision` is that of its revocation. */
export function checkRevisions({ history, graceMs }: Evidence): CheckResult {
  const results = history.filter((record) => record.kind === "asked-since");
  return checkCases("I10", results, ({ by, ticket, revokedMs: endedMs, answer, atMs }) => {
    if (answer !== "valid" || graceMs({ ticket, endedMs, atMs }) > 0) return undefined;
    const sentence = `${by} accepted ${ticket} despite the minRevision of its revocation`;
    return { atMs, sentence };
  });
}

/** P-04: no result ignores a requirement, not even a cached one. */
export function checkConditions({ history }: Evidence): CheckResult {
  const results = history.filter((record) => record.kind === "asked-too-much");
  return checkCases("P-04", results, ({ by, ticket, answer, atMs }) =>
    answer === "valid"
      ? { atMs, sentence: `${by} accepted ${ticket}, which does not meet the condition` }
      : undefined,
  );
}

/** The valid and invalid results of validations that began after a per-token time. */
function resultsAfter(
  history: readonly HistoryRecord[],
  timeOf: (ticket: string) => number,
): HistoryRecord<ValidationRun>[] {
  return history.filter(
    (record): record is HistoryRecord<ValidationRun> =>
      record.kind === "validated" &&
      record.answer !== "unavailable" &&
      record.lastMs > timeOf(record.ticket),
  );
}
