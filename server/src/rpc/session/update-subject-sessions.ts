import {
  SessionState,
  UpdateSessionRequest,
  type UpdateSubjectSessionsRequest,
  type UpdateSubjectSessionsResponse,
} from "@coatcheck/proto";

import { randomBase62 } from "../../base/random.ts";
import { RpcError, toRpcError } from "../../calls/status.ts";
import { toWireRevision } from "../../session/codec/convert.ts";
import { awaitsSuccessor } from "../../session/outcome.ts";
import { keyDigest } from "../../session/partition.ts";
import { sortedAttributes } from "../../store/codec/session-codec.ts";
import { markedValue } from "../../store/codec/values-digest.ts";
import type { MarkedValues } from "../../store/commands/move-marks.ts";
import type { ListCursor } from "../../store/commands/read-sessions.ts";
import type { SessionRecord } from "../../store/commands/session-record.ts";
import type {
  AnnounceCommand,
  Announcement,
  CompletedChange,
} from "../../store/commands/update-session.ts";
import { SESSIONS_PER_STEP } from "../../store/steps.ts";
import { refuseReusedId, requestRecord } from "../common/idempotency.ts";
import type { AdmittedCall } from "../pipeline/admitted-call.ts";
import { enforceRules } from "../validation/field-rules.ts";
import { UPDATE_SUBJECT_RULES } from "../validation/session-rules.ts";
import { eventIdOfCall } from "./own-events.ts";
import { CONFLICT_ATTEMPTS_MAX, type SessionContext } from "./session-context.ts";
import { changeSession } from "./update-session.ts";

/*
 * Changes attributes in all sessions of a subject, so that none keeps the old values (P-140).
 *
 * 1. A `changed` event for the subject refuses the logins with an earlier marker. Every other login
 *    with a marker has either created its session already, or reads the application's new values.
 * 2. The sessions are updated one by one, except for the keys that a later call has changed. The
 *    store skips the finished ones, so that a retry continues where the last attempt stopped.
 * 3. Before its update, a session can be recovered, or replaced by a login that copies its values,
 *    as a regeneration does. Both steps therefore repeat, which refuses that login or finds its
 *    session, until no session has ended before its update. A copy of outdated data is refused.
 * 4. The store records the result, which later retries return.
 */

/** How long a replaced session is still changed for its successor, whatever its retention. */
const SUCCESSOR_WAIT_MS = 600_000;

/** The most fields that one script reads to skip sessions: one for each key, and the session's end. */
const SKIP_READS_MAX = 1024;

interface Target extends Pick<AnnounceCommand, "tenantId" | "subject" | "request"> {
  /** The same in all attempts of a call that has a request id. */
  readonly callId: string;
}

/** The progress of one call. */
interface SubjectUpdate {
  readonly request: UpdateSubjectSessionsRequest;
  readonly call: AdmittedCall;
  readonly target: Target;
  readonly order: number;
  createdUntilMs: number;
  /** True if a session had ended before its update in this pass, so that a copy of it may exist. */
  mayHaveCopies: boolean;
  readonly foundIds: Set<string>;
  /** The failures of single sessions, which do not stop the others from changing. */
  readonly failures: unknown[];
  updatedCount: number;
}

/** Changes attributes in a subject's live and recoverable sessions. */
export async function updateSubjectSessions(
  context: SessionContext,
  request: UpdateSubjectSessionsRequest,
  call: AdmittedCall,
): Promise<UpdateSubjectSessionsResponse> {
  enforceRules(UPDATE_SUBJECT_RULES, request);
  const attempt = { caller: call.callerKey, tenantId: request.tenantId };
  await context.rateLimits.admitChange(attempt);
  await context.rateLimits.countChange(attempt);
  call.check();
  const target = targetOf(request);
  const values = valuesToMark(context, request);
  const first = await announce(context, { ...target, values, audit: call.origin });
  const { revision, updatedCount } =
    first.kind === "completed" ? first : await updateAll(context, first, { request, call, target });
  const committed = { revisions: [revision], leaseMaxMs: first.leaseMaxMs };
  return {
    updatedCount,
    revision: toWireRevision(revision),
    ...(await context.propagation.waitFor(request.propagation, committed, call)),
  };
}

function targetOf({
  tenantId,
  subject,
  requestId,
  set,
  remove,
}: UpdateSubjectSessionsRequest): Target {
  const request = requestRecord({
    method: "UpdateSubjectSessions",
    scope: [tenantId, subject],
    requestId,
    effect: [JSON.stringify([[...sortedAttributes(set)], remove.toSorted()])],
    isSalted: true,
  });
  return { tenantId, subject, request, callId: request?.key ?? randomBase62(22) };
}

async function announce(
  context: SessionContext,
  { callId, ...command }: Target & Omit<AnnounceCommand, "eventId">,
) {
  const eventId = eventIdOfCall(callId);
  const result = refuseReusedId(await context.store.announceChange({ ...command, eventId }));
  if (result.kind === "announced") context.counters.countEvents(1);
  return result;
}

/** Runs the steps that follow the first announcement. */
async function updateAll(
  context: SessionContext,
  { order, createdUntilMs, isRetry }: Announcement,
  { request, call, target }: Pick<SubjectUpdate, "request" | "call" | "target">,
): Promise<CompletedChange> {
  const update: SubjectUpdate = {
    // A first attempt covers every session that is created while it runs.
    ...{ request, call, target, order, createdUntilMs: isRetry ? createdUntilMs : Infinity },
    ...{ mayHaveCopies: false, foundIds: new Set(), failures: [], updatedCount: 0 },
  };
  try {
    await updateNewlyFound(context, update, { countsSkipped: isRetry });
    for (let pass = 0; pass < CONFLICT_ATTEMPTS_MAX; pass += 1) {
      const again = await announce(context, target);
      if (again.kind === "completed") return again;
      update.createdUntilMs = Math.max(update.createdUntilMs, again.createdUntilMs);
      if (await updateNewlyFound(context, update, { countsSkipped: false })) continue;
      if (update.failures.length > 0) throw update.failures[0];
      const result = { revision: again.revision, updatedCount: update.updatedCount };
      const completed = { ...result, order, keys: keyDigestsOf(request) };
      await announce(context, { ...target, completed });
      return result;
    }
    throw unfinished();
  } catch (error) {
    throw withUpdatedCount(error, update.updatedCount);
  }
}

function keyDigestsOf({ subject, set, remove }: UpdateSubjectSessionsRequest): readonly string[] {
  return [...set.keys(), ...remove].map((key) => keyDigest(subject, key));
}

/** Returns the digests by which a session that has not moved yet is compared with the change. */
function valuesToMark(
  { keyring }: SessionContext,
  request: UpdateSubjectSessionsRequest,
): MarkedValues {
  const changed = { subject: request.subject, attributes: request.set };
  return Object.fromEntries(
    keyDigestsOf(request).map((key) => [key, markedValue(changed, key, keyring.writeKey?.key)]),
  );
}

/**
 * Runs step 2 once. Returns true if it must run again. Only a retry's first pass counts the sessions
 * that it skips, because a later one also skips those that this attempt has counted.
 */
async function updateNewlyFound(
  context: SessionContext,
  update: SubjectUpdate,
  { countsSkipped }: { readonly countsSkipped: boolean },
): Promise<boolean> {
  const { request, foundIds, call, order } = update;
  const { tenantId, subject } = request;
  const keys = keyDigestsOf(request);
  const limit = Math.ceil(SKIP_READS_MAX / (keys.length + 1));
  // A call without keys only deletes the history, and leaves no trace of its progress.
  const skips = keys.length > 0 ? { order, keys, limit } : undefined;
  update.mayHaveCopies = false;
  let after: ListCursor | undefined;
  do {
    if (!call.isAwaited()) throw unfinished();
    const query = { tenantId, subject, after, limit: SESSIONS_PER_STEP, includesEnded: true };
    const page = await context.store.list({ ...query, skips });
    if (countsSkipped) update.updatedCount += page.changedCount ?? 0;
    const ids = page.records
      .filter((record) => mayBeUsed(record) && record.createdAtMs <= update.createdUntilMs)
      .map(({ sessionId }) => sessionId)
      .filter((sessionId) => !foundIds.has(sessionId));
    for (const sessionId of ids) foundIds.add(sessionId);
    await Promise.all(
      ids.map((sessionId) => updateOne(context, update, { ...request, sessionId })),
    );
    after = page.next;
  } while (after !== undefined);
  return update.mayHaveCopies;
}

function mayBeUsed({ state, end, nowMs }: SessionRecord): boolean {
  const endedForMs = nowMs - (end?.atMs ?? nowMs);
  return state !== "revoked" || (awaitsSuccessor(end) && endedForMs < SUCCESSOR_WAIT_MS);
}

async function updateOne(
  context: SessionContext,
  update: SubjectUpdate,
  change: UpdateSubjectSessionsRequest & { readonly sessionId: string },
): Promise<void> {
  const { caller, origin } = update.call;
  const subjectChange = { order: update.order, keys: keyDigestsOf(change) };
  const request = {
    ...UpdateSessionRequest.create(),
    ...change,
    ...{ invalidateCaches: true, subjectChange },
  };
  try {
    // The call has already written, so it must not fail as "not started".
    const { session } = await changeSession(context, request, {
      caller,
      origin,
      check: () => undefined,
    });
    if (session?.state === SessionState.REVOKED) update.mayHaveCopies = true;
    else update.updatedCount += 1;
  } catch (error) {
    const { reason, details } = toRpcError(error);
    const superseded = details.metadata?.["superseded"]?.split(" ");
    if (superseded !== undefined) {
      function isKept(key: string): boolean {
        return superseded?.includes(keyDigest(change.subject, key)) === false;
      }
      const set = new Map([...change.set].filter(([key]) => isKept(key)));
      // Each repetition has fewer keys. The request id stands only for the original ones.
      const rest = { ...change, requestId: "", set, remove: change.remove.filter(isKept) };
      if (set.size + rest.remove.length > 0) await updateOne(context, update, rest);
    } else if (reason === "SESSION_NOT_LIVE") update.mayHaveCopies = true;
    else if (reason !== "SESSION_NOT_FOUND") update.failures.push(error);
  }
}

function unfinished(): RpcError {
  return new RpcError(
    "STORE_OUTCOME_UNKNOWN",
    "The call stopped before it had changed all sessions; retry with the same request_id",
  );
}

function withUpdatedCount(error: unknown, count: number): unknown {
  const { reason, message, details } = toRpcError(error);
  if (reason === "INTERNAL") return error;
  return new RpcError(reason, `${message} (sessions that have the change: ${count})`, {
    ...details,
    metadata: { ...details.metadata, updated_count: String(count) },
  });
}
