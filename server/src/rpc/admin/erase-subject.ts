import { type EraseSubjectRequest, type EraseSubjectResponse, Session } from "@coatcheck/proto";

import { randomBase62 } from "../../base/random.js";
import { millisToTimestamp, toWireRevision } from "../../codec/convert.js";
import { subjectPartition } from "../../session/partition.js";
import { compareRevisions, type Revision } from "../../session/revision.js";
import { afterFirstEffect } from "../../store/after-first-effect.js";
import type { RevocationCause } from "../../store/commands/revocation-cause.js";
import type { RevokeScopeResult } from "../../store/commands/revoke-scope.js";
import type { SubjectScanQuery } from "../../store/commands/scan-subject.js";
import type { SessionRecord } from "../../store/commands/session-record.js";
import { AGEING_MARGIN_MS } from "../../store/reaping.js";
import type { RateLimits } from "../admission/rate-limits.js";
import type { CallContext } from "../calls/call-context.js";
import { refuseReusedId, requestRecord } from "../calls/idempotent-call.js";
import { indexesOfLogin } from "../provider/provider-index.js";
import { enforceRules } from "../rules/field-rules.js";
import { ERASE_SUBJECT_RULES } from "../rules/privacy-rules.js";
import { internalError, RpcError } from "../wire/status.js";
import { anonymousPredecessors } from "./anonymous-predecessors.js";
import type { RevokingEnvironment } from "./revoke-all-sessions.js";

/*
 * EraseSubject revokes a subject's sessions with one cutoff, and then deletes the records of the
 * sessions that were issued before it. The store deletes only ended sessions, and a token without a
 * record is invalid, so the call can stop at any point without reviving a session. It needs no
 * decryption key.
 *
 * The revocation log and the audit trail are not edited: caches rely on the log having no gaps, and
 * each audit entry is chained to the one before. The response says when they will have aged out.
 */

/** The dependencies of an erasure. */
export interface ErasingEnvironment extends RevokingEnvironment {
  readonly rates: Pick<RateLimits, "admitEmptyRevocation">;
  /** Reads the store's time. */
  readonly nowMs: () => number;
  /**
   * Returns the longest retention of the audit trail, the revocation log and ended sessions. Those
   * count because an application can revoke a visitor's session at login, and leave no link to it.
   */
  readonly retentionMs: () => number;
}

/** An erasure whose revocation is stored. */
interface Erasure extends RevokingEnvironment {
  readonly request: EraseSubjectRequest;
  readonly context: CallContext;
  readonly revision: Revision;
  readonly tally: { erased: number; readonly newer: Set<string> };
}

/** Revokes a subject's sessions and deletes their records. */
export async function eraseSubject(
  environment: ErasingEnvironment,
  request: EraseSubjectRequest,
  context: CallContext,
): Promise<EraseSubjectResponse> {
  enforceRules(ERASE_SUBJECT_RULES, request);
  const { revision, leaseMaxMs } = await revokeSubject(environment, request, context);
  const tally = { erased: 0, newer: new Set<string>() };
  const erasure = { ...environment, request, context, revision, tally };
  const { tenantId, subject } = request;
  await afterFirstEffect(eraseMatches(erasure, { tenantId, subject }));
  // The archive comes last, because the sweep after a cutoff adds the sessions that still exist.
  const archivedWith = Buffer.from(Session.encode(Session.create({ tenantId, subject })).finish());
  await afterFirstEffect(eraseMatches(erasure, { tenantId, subject, archivedWith }));
  const completeAtMs = environment.nowMs() + environment.retentionMs() + AGEING_MARGIN_MS;
  const committed = { revisions: [revision], leaseMaxMs };
  return {
    sessionsErased: BigInt(tally.erased),
    newerSessions: BigInt(tally.newer.size),
    // Whole seconds are rounded up, because they are often all that is displayed.
    completeAt: millisToTimestamp(Math.ceil(completeAtMs / 1000) * 1000),
    revision: toWireRevision(revision),
    ...(await environment.waits.reach(request.propagation, committed, context)),
  };
}

function causeOf({ reasonAdmin }: EraseSubjectRequest): RevocationCause {
  return { reason: "admin", initiatingEntity: "admin", reasonAdmin, reasonUser: "" };
}

async function revokeSubject(
  { store, rates, counters }: ErasingEnvironment,
  request: EraseSubjectRequest,
  context: CallContext,
): Promise<Extract<RevokeScopeResult, { kind: "revoked" }>> {
  const { tenantId, subject, requestId, reasonAdmin } = request;
  const call = { method: "EraseSubject", scope: [tenantId], requestId };
  async function revoke(ifAny: boolean): Promise<RevokeScopeResult> {
    return await store.revokeScope({
      partition: subjectPartition(tenantId, subject),
      scope: { kind: "subject", tenantId, subject, exceptSessionId: undefined, ifAny },
      cause: causeOf(request),
      request: requestRecord({ ...call, effect: [subject, reasonAdmin] }),
      eventId: randomBase62(22),
      audit: context.origin,
      skipsArchive: true,
    });
  }
  let result = refuseReusedId(await revoke(true));
  if (result.kind === "no-sessions") {
    await rates.admitEmptyRevocation(context.callerKey);
    result = refuseReusedId(await revoke(false));
  }
  if (result.kind !== "revoked") throw internalError();
  counters.countEvents(1);
  counters.countEnded("admin", result.countEstimate);
  return result;
}

async function eraseMatches(
  erasure: Erasure,
  query: Omit<SubjectScanQuery, "after">,
): Promise<void> {
  const { store } = erasure;
  let after: string | undefined;
  do {
    const step = await store.scanSubject({ ...query, after });
    for (const sessionId of step.sessionIds) {
      const record = await store.read(sessionId);
      if (record !== undefined) await eraseOwn(erasure, record);
    }
    for (const record of step.archived) await eraseOwn(erasure, record);
    after = step.next;
    if (after !== undefined && !erasure.context.isAwaited()) {
      throw new RpcError(
        "STORE_OUTCOME_UNKNOWN",
        `The sessions are revoked, but the call stopped after erasing ${erasure.tally.erased} of ` +
          "them; retry to erase the rest",
      );
    }
  } while (after !== undefined);
}

/** Erases one of the subject's sessions last, because only its record leads to the other data. */
async function eraseOwn(erasure: Erasure, record: SessionRecord): Promise<void> {
  const { store, request, tally } = erasure;
  const { sessionId } = record;
  const { tenantId, subject, provider } = Session.decode(record.facts);
  // Another user's attributes may contain the bytes that the archive was scanned for.
  if (tenantId !== request.tenantId || subject !== request.subject) return;
  if (compareRevisions(record.issued, erasure.revision) >= 0) {
    tally.newer.add(sessionId);
    return;
  }
  for (const anonymousId of (await anonymousPredecessors(store, record)).reverse()) {
    await erase(erasure, anonymousId);
  }
  for (const index of provider === undefined ? [] : indexesOfLogin(tenantId, provider)) {
    await store.indexProvider({ ...index, step: "remove", sessionIds: [sessionId] });
  }
  await erase(erasure, sessionId);
}

async function erase(
  { store, request, context, counters, tally }: Erasure,
  sessionId: string,
): Promise<void> {
  let result = await store.erase(sessionId);
  if (result === "not-ended") {
    // The cutoff does not cover an anonymous session whose login stopped before replacing it.
    await store.revoke({
      ...{ sessionId, presentedDigest: undefined, request: undefined },
      ...{ cause: causeOf(request), eventId: randomBase62(22), audit: context.origin },
    });
    counters.countEvents(1);
    result = await store.erase(sessionId);
  }
  if (result === "not-ended") throw internalError();
  if (result === "erased") tally.erased += 1;
}
