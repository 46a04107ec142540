import { compareRevisions } from "#client/base/revision.ts";
import type { Revision } from "@coatcheck/client";

import type { CallSent } from "../history.ts";
import type { Evidence } from "./evidence.ts";
import { type CheckResult, checkCases } from "./violation.ts";

/** R3, I5 to I8: every stream was in order, without duplicates or unreported gaps. */
export function checkStreams({ history }: Evidence): CheckResult {
  const read = history.filter(({ kind }) => kind === "read" || kind === "stream-broken");
  return checkCases("R3", read, (record) =>
    record.kind === "stream-broken"
      ? { atMs: record.atMs, sentence: `${record.by}: ${record.sentence}` }
      : undefined,
  );
}

/** An acknowledged revocation. It has a `sessionId` if it targeted a single session. */
interface Revocation {
  readonly atMs: number;
  readonly revision: Revision;
  readonly sessionId: string | undefined;
  /** True if the session had no record, so that the event is CHANGED. */
  readonly wasUnknown: boolean;
}

/**
 * I6: the stream delivered each acknowledged revocation, or a Reset that covers its revision.
 * Revocations that Redis may have lost are exempt.
 */
export function checkNothingMissed(evidence: Evidence): CheckResult {
  const { history } = evidence;
  const read = history.filter((record) => record.kind === "read");
  const events = read.filter(({ isChange }) => isChange !== true);
  const allRevisions = new Set(read.map(({ revision }) => revisionKey(revision)));
  const revokedRevisions = new Set(events.map(({ revision }) => revisionKey(revision)));
  const sessions = new Set(events.map(({ sessionId }) => sessionId));
  const resets = history.filter((record) => record.kind === "reset");
  return checkCases(
    "I6",
    acknowledgedRevocations(evidence),
    ({ atMs, revision, sessionId, wasUnknown }) => {
      const isDelivered =
        (wasUnknown ? allRevisions : revokedRevisions).has(revisionKey(revision)) ||
        // After a failover it may have been replayed at another revision.
        (sessionId !== undefined && sessions.has(sessionId)) ||
        resets.some((reset) => isWithin(revision, reset));
      if (isDelivered) return undefined;
      const what = sessionId ?? "a subject's sessions";
      return { atMs, sentence: `the listener never received the revocation of ${what}` };
    },
  );
}

function acknowledgedRevocations({ history, episodes, mayBeLost }: Evidence): Revocation[] {
  // An event from after the last fault may still be in flight.
  const untilMs = episodes.at(-1)?.wellMs ?? 0;
  const revoking = new Map<string, CallSent>();
  return history.flatMap((record) => {
    if (record.kind === "sent" && record.operation.startsWith("revoke")) {
      // A device revocation has a separate event for each session.
      if (record.deviceId === undefined) revoking.set(record.call, record);
    }
    if (record.kind !== "returned" || record.outcome !== "done") return [];
    const { atMs, revision, wasEnded, wasUnknown = false } = record;
    const sent = revoking.get(record.call);
    // An already revoked session had its event earlier, perhaps for the whole subject.
    if (sent === undefined || revision === undefined || wasEnded === true) return [];
    // EVERYWHERE writes at once, but may respond only after Redis has lost the write and recovered.
    if (atMs >= untilMs || mayBeLost(sent.atMs) || mayBeLost(atMs)) return [];
    return [{ atMs, revision, sessionId: sent.ticket?.sessionId, wasUnknown }];
  });
}

function revisionKey({ partition, generation, sequence }: Revision): string {
  return `${partition} ${generation} ${sequence}`;
}

function isWithin(
  revision: Revision,
  { from, through }: { readonly from?: Revision | undefined; readonly through: Revision },
): boolean {
  if (through.partition !== revision.partition) return false;
  const isAfter = from === undefined || compareRevisions(from, revision) < 0;
  return isAfter && compareRevisions(revision, through) <= 0;
}
