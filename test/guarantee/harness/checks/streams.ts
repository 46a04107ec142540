import { compareRevisions } from "#client/base/revision.js";
import type { Revision } from "@coatcheck/client";

import type { Sent } from "../history.js";
import type { Evidence } from "./evidence.js";
import { type Finding, find } from "./violation.js";

/** R3, I5 to I8: every stream was in order, said nothing twice and had no silent gap. */
export function checkStreams({ history }: Evidence): Finding {
  const read = history.filter(({ kind }) => kind === "read" || kind === "stream-broken");
  return find("R3", read, (record) =>
    record.kind === "stream-broken"
      ? { atMs: record.atMs, sentence: `${record.by}: ${record.sentence}` }
      : undefined,
  );
}

/** A revocation that was answered, and the one session that it ended if it was no more. */
interface Revocation {
  readonly atMs: number;
  readonly revision: Revision;
  readonly sessionId: string | undefined;
  /** True if its event is a change: there was no record to end. */
  readonly wasUnknown: boolean;
}

/**
 * I6: each revocation that was answered was read from the stream, or a Reset said that its place in
 * the log was passed over. Where Redis lost history, a session that is not there any more is not told
 * of either.
 */
export function checkNothingMissed(evidence: Evidence): Finding {
  const { history } = evidence;
  const read = history.filter((record) => record.kind === "read");
  const events = read.filter(({ isChange }) => isChange !== true);
  const anyPlaces = new Set(read.map(({ revision }) => placeOf(revision)));
  const places = new Set(events.map(({ revision }) => placeOf(revision)));
  const sessions = new Set(events.map(({ sessionId }) => sessionId));
  const resets = history.filter((record) => record.kind === "reset");
  return find("I6", answeredRevocations(evidence), ({ atMs, revision, sessionId, wasUnknown }) => {
    const isTold =
      (wasUnknown ? anyPlaces : places).has(placeOf(revision)) ||
      // After a failover it may have been said again, at another place.
      (sessionId !== undefined && sessions.has(sessionId)) ||
      resets.some((reset) => isWithin(revision, reset));
    if (isTold) return undefined;
    const what = sessionId ?? "a subject's sessions";
    return { atMs, sentence: `the listener was never told of the end of ${what}` };
  });
}

function answeredRevocations({ history, episodes, mayBeLost }: Evidence): Revocation[] {
  // An event from after the last fault may still be on its way.
  const untilMs = episodes.at(-1)?.wellMs ?? 0;
  const revoking = new Map<string, Sent>();
  return history.flatMap((record) => {
    if (record.kind === "sent" && record.operation.startsWith("revoke")) {
      // Of a device's sessions each has an event of its own.
      if (record.deviceId === undefined) revoking.set(record.call, record);
    }
    if (record.kind !== "returned" || record.outcome !== "done") return [];
    const { atMs, revision, wasEnded, wasUnknown = false } = record;
    const sent = revoking.get(record.call);
    // An end from before was told then, perhaps as a subject's.
    if (sent === undefined || revision === undefined || wasEnded === true) return [];
    // EVERYWHERE writes at once, but may respond only after Redis has lost the write and recovered.
    if (atMs >= untilMs || mayBeLost(sent.atMs) || mayBeLost(atMs)) return [];
    return [{ atMs, revision, sessionId: sent.ticket?.sessionId, wasUnknown }];
  });
}

function placeOf({ partition, generation, sequence }: Revision): string {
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
