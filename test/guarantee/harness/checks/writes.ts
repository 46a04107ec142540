import { STEP_DELAY_MS } from "../faults/clocks.ts";
import type { CallReturned, CallSent, SessionSnapshot } from "../history.ts";
import type { Evidence } from "./evidence.ts";
import { type CheckResult, checkCases } from "./violation.ts";

/*
 * Checks updates and creations against the sessions that later calls returned. A lost creation is a
 * rejection without a cause (F-29), and a lost revocation is an acceptance after it (R1).
 */

interface Call {
  readonly sent: CallSent;
  readonly returned: CallReturned;
}

/** A session as one call returned it. */
interface Read extends SessionSnapshot {
  readonly sentMs: number;
  readonly atMs: number;
}

/** R5: a session that is read after an acknowledged update has that update. */
export function checkNoLostWrite(evidence: Evidence): CheckResult {
  const calls = callsIn(evidence);
  const reads = readsIn(calls);
  const cases = calls
    .filter(({ sent, returned }) => sent.operation === "update" && returned.outcome === "done")
    .flatMap(({ sent, returned }) =>
      reads
        .filter(({ sessionId }) => sessionId === sent.ticket?.sessionId)
        .filter((read) => read.sentMs > returned.atMs && !mayLose(evidence, sent.atMs, read.atMs))
        .map((read) => ({ call: sent.call, read })),
    );
  return checkCases("R5 (lost)", cases, ({ call, read: { updates, sessionId, atMs } }) =>
    updates.includes(call) ? undefined : { atMs, sentence: `${sessionId} lost the update ${call}` },
  );
}

/** R5: each update raised the version once, and each creation made one session. */
export function checkAppliedOnce(evidence: Evidence): CheckResult {
  const calls = callsIn(evidence);
  const sentAtMs = new Map(calls.map(({ sent }) => [sent.call, sent.atMs]));
  const exempt = new Set(
    calls.filter((call) => meetsClockJump(evidence, call)).map(({ sent }) => sent.call),
  );
  const firstSessions = new Map<string, string>();
  return checkCases("R5 (twice)", readsIn(calls), (read) => {
    const { sessionId, version, updates, creation, atMs } = read;
    if (version > 1 + updates.length + updates.filter((call) => exempt.has(call)).length) {
      const sentence = `${sessionId} has version ${version} after ${updates.length} updates`;
      return { atMs, sentence };
    }
    if (creation === undefined || exempt.has(creation)) return undefined;
    const first = firstSessions.get(creation) ?? sessionId;
    firstSessions.set(creation, first);
    // If Redis loses a creation, it also loses the record that makes the retry idempotent.
    if (first === sessionId || evidence.mayBeLost(sentAtMs.get(creation) ?? atMs)) return undefined;
    return { atMs, sentence: `${creation} created both ${first} and ${sessionId}` };
  });
}

/** P-87: an update or creation whose error said "not applied" is never seen. */
export function checkNotApplied(evidence: Evidence): CheckResult {
  const calls = callsIn(evidence);
  const seen = new Set(readsIn(calls).flatMap(({ updates, creation }) => [...updates, creation]));
  const refused = calls.filter(
    ({ sent: { operation }, returned }) =>
      returned.outcome === "not-applied" && (operation === "update" || operation === "create"),
  );
  return checkCases("P-87", refused, ({ returned: { call, atMs } }) =>
    seen.has(call)
      ? { atMs, sentence: `${call} took effect, although its error denied that` }
      : undefined,
  );
}

function callsIn({ history }: Evidence): Call[] {
  const sentCalls = new Map<string, CallSent>();
  return history.flatMap((record) => {
    if (record.kind === "sent") sentCalls.set(record.call, record);
    if (record.kind !== "returned") return [];
    const sent = sentCalls.get(record.call);
    return sent === undefined ? [] : [{ sent, returned: record }];
  });
}

function readsIn(calls: readonly Call[]): Read[] {
  return calls.flatMap(({ sent, returned: { sessions = [], atMs } }) =>
    sessions.map((session) => ({ ...session, sentMs: sent.atMs, atMs })),
  );
}

/** P-81: a forward jump of Redis's clock between two attempts ends the first one's record. */
function meetsClockJump({ episodes }: Evidence, { sent, returned }: Call): boolean {
  return episodes.some(
    ({ fault, beganMs, endedMs }) =>
      fault.stepsRedisClock === true &&
      returned.atMs >= beganMs &&
      sent.atMs <= endedMs + STEP_DELAY_MS,
  );
}

/** True if a fault that loses data was in effect at some time in this interval. */
function mayLose({ episodes }: Evidence, fromMs: number, untilMs: number): boolean {
  return episodes.some(
    ({ fault, beganMs, wellMs }) =>
      fault.loses !== undefined && beganMs <= untilMs && wellMs >= fromMs,
  );
}
