import {
  SessionState,
  UpdateSessionRequest,
  type UpdateSubjectSessionsRequest,
  type UpdateSubjectSessionsResponse,
} from "@coatcheck/proto";

import { randomBase62 } from "../../base/random.js";
import { fromWireRevision, toWireRevision } from "../../session/codec/convert.js";
import { awaitsSuccessor } from "../../session/outcome.js";
import { laterRevision, type Revision } from "../../session/revision.js";
import type { AuditOrigin } from "../../store/commands/common.js";
import type { ListCursor } from "../../store/commands/read-sessions.js";
import type { AnnounceResult } from "../../store/commands/update-session.js";
import { SESSIONS_PER_STEP } from "../../store/steps.js";
import type { AdmittedCall } from "../pipeline/admitted-call.js";
import { enforceRules } from "../validation/field-rules.js";
import { UPDATE_SUBJECT_RULES } from "../validation/session-rules.js";
import { RpcError, toRpcError } from "../wire/status.js";
import { CONFLICT_ATTEMPTS_MAX, type SessionContext } from "./session-context.js";
import { changeSession } from "./update-session.js";

/*
 * Changes attributes in all sessions of a subject, so that none keeps the old values.
 *
 * 1. A `changed` event for the subject refuses the logins with an earlier marker. Every other login
 *    with a marker has either created its session already, or reads the application's new values.
 * 2. The sessions that exist at that event are updated one by one.
 * 3. A session that is recovered meanwhile continues under a new id with the same creation time, so
 *    step 2 repeats until it finds no further session. A recovery fails if the data that it copied
 *    is outdated.
 * 4. A login that began after step 1 can replace a session and copy its old values, as a regeneration
 *    does. All steps therefore run twice, which refuses that login or finds its session.
 */

/** The progress of one call. */
interface SubjectUpdate {
  readonly request: UpdateSubjectSessionsRequest;
  readonly call: AdmittedCall;
  announcedAtMs: number;
  readonly foundIds: Set<string>;
  /** The failures of single sessions, which do not stop the others from changing. */
  readonly failures: unknown[];
  updatedCount: number;
  revision: Revision;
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
  const announced = await announce(context, request, call.origin);
  const update: SubjectUpdate = {
    ...{ request, call, announcedAtMs: announced.atMs, revision: announced.revision },
    ...{ foundIds: new Set(), failures: [], updatedCount: 0 },
  };
  try {
    await updateNewlyFound(context, update);
    const again = await announce(context, request);
    [update.announcedAtMs, update.revision] = [again.atMs, again.revision];
    for (let pass = 1; await updateNewlyFound(context, update); pass += 1) {
      if (pass === CONFLICT_ATTEMPTS_MAX) throw unfinished();
    }
    if (update.failures.length > 0) throw update.failures[0];
  } catch (error) {
    throw withUpdatedCount(error, update.updatedCount);
  }
  const committed = { revisions: [update.revision], leaseMaxMs: announced.leaseMaxMs };
  return {
    updatedCount: update.updatedCount,
    revision: toWireRevision(update.revision),
    ...(await context.propagation.waitFor(request.propagation, committed, call)),
  };
}

async function announce(
  { store, counters }: SessionContext,
  { tenantId, subject }: UpdateSubjectSessionsRequest,
  audit?: AuditOrigin,
): Promise<AnnounceResult> {
  const result = await store.announceChange({
    tenantId,
    subject,
    eventId: randomBase62(22),
    audit,
  });
  counters.countEvents(1);
  return result;
}

/** Runs step 2 once. Returns true if it found a session that no earlier pass did. */
async function updateNewlyFound(context: SessionContext, update: SubjectUpdate): Promise<boolean> {
  const { request, foundIds, call } = update;
  const { tenantId, subject } = request;
  const foundBefore = foundIds.size;
  let after: ListCursor | undefined;
  do {
    if (!call.isAwaited()) throw unfinished();
    const query = { tenantId, subject, after, limit: SESSIONS_PER_STEP, includesEnded: true };
    const page = await context.store.list(query);
    const ids = page.records
      .filter(
        ({ state, end, createdAtMs }) =>
          (state !== "revoked" || awaitsSuccessor(end)) && createdAtMs <= update.announcedAtMs,
      )
      .map(({ sessionId }) => sessionId)
      .filter((sessionId) => !foundIds.has(sessionId));
    for (const sessionId of ids) foundIds.add(sessionId);
    await Promise.all(ids.map((sessionId) => updateOne(context, update, sessionId)));
    after = page.next;
  } while (after !== undefined);
  return foundIds.size > foundBefore;
}

async function updateOne(
  context: SessionContext,
  update: SubjectUpdate,
  sessionId: string,
): Promise<void> {
  const { caller, origin } = update.call;
  const request = {
    ...UpdateSessionRequest.create(),
    ...update.request,
    ...{ sessionId, invalidateCaches: true, isSubjectWide: true },
  };
  try {
    // The call has already written, so it must not fail as "not started".
    const { revision, session } = await changeSession(context, request, {
      caller,
      origin,
      check: () => undefined,
    });
    if (session?.state !== SessionState.REVOKED) update.updatedCount += 1;
    if (revision) update.revision = laterRevision(update.revision, fromWireRevision(revision));
  } catch (error) {
    const { reason } = toRpcError(error);
    if (reason !== "SESSION_NOT_LIVE" && reason !== "SESSION_NOT_FOUND")
      update.failures.push(error);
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
