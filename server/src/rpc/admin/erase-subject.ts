import {
  type EraseSubjectRequest,
  type EraseSubjectResponse,
  Propagation,
  Session,
} from "@coatcheck/proto";

import { systemClock } from "../../base/clock.ts";
import { randomBase62 } from "../../base/random.ts";
import { internalError, RpcError } from "../../calls/status.ts";
import type { RateLimits } from "../../overload/limits/rate-limits.ts";
import { millisToTimestamp, toWireRevision } from "../../session/codec/convert.ts";
import { subjectPartition } from "../../session/partition.ts";
import { compareRevisions, type Revision } from "../../session/revision.ts";
import type { RevocationCause, RevokeScopeResult } from "../../store/commands/revoke-sessions.ts";
import type { SessionRecord } from "../../store/commands/session-record.ts";
import { TRIM_MARGIN_MS } from "../../store/reaper.ts";
import { afterFirstWrite } from "../../store/steps.ts";
import { refuseReusedId, requestRecord } from "../common/idempotency.ts";
import type { AdmittedCall } from "../pipeline/admitted-call.ts";
import { indexesOfLogin } from "../provider/provider-index.ts";
import { enforceRules, invalidField, invalidPageToken } from "../validation/field-rules.ts";
import { ERASE_SUBJECT_RULES } from "../validation/privacy-rules.ts";
import { anonymousPredecessors } from "./anonymous-predecessors.ts";
import type { RevokeContext } from "./revoke-all-sessions.ts";

/*
 * EraseSubject revokes a subject's sessions with one cutoff, and then deletes the records of the
 * sessions that were issued before it. The store deletes only ended sessions, and a token without a
 * record is invalid, so the call can stop at any point without reviving a session. It needs no
 * decryption key.
 *
 * The revocation log and the audit trail are not edited: caches rely on the log having no gaps, and
 * each audit entry is chained to the one before. The response says when they will have aged out.
 */

export interface ErasureContext extends RevokeContext {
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
interface Erasure extends RevokeContext {
  readonly request: EraseSubjectRequest;
  readonly call: AdmittedCall;
  readonly revision: Revision;
  readonly tally: { erased: number; readonly newer: Set<string> };
}

/** A position in the two scans of an erasure. */
interface Cursor {
  readonly scan: "sessions" | "archive";
  /** The store's cursor, or undefined before the first step. */
  readonly after: string | undefined;
}

const START: Cursor = { scan: "sessions", after: undefined };

/** The time after which a page ends, in ms, so that a slow Redis cannot use up the deadline. */
const PAGE_MS = 1000;

/** The generation and sequence of the cutoff, the scan, and the store's cursor. */
const PAGE_TOKEN = /^(\d{1,16}-\d{1,16})\.(sessions|archive)\.(\d{1,16}-[a-z]?(\d{1,20}))?$/;

/** Revokes a subject's sessions and deletes their records, or one page of them. */
export async function eraseSubject(
  context: ErasureContext,
  request: EraseSubjectRequest,
  call: AdmittedCall,
): Promise<EraseSubjectResponse> {
  enforceRules(ERASE_SUBJECT_RULES, request);
  // Without an id, every page would store a new cutoff and start over.
  if (request.pageSize > 0 && request.requestId === "") {
    throw invalidField("request_id", "set if page_size is set");
  }
  const resumed = parsePageToken(request.pageToken);
  const { revision, leaseMaxMs, countEstimate } = await revokeSubject(context, request, call);
  const cutoff = `${revision.generation}-${revision.sequence}`;
  // Another cutoff can mean that a failover lost the first, and the earlier pages' deletions too.
  const from = resumed?.cutoff === cutoff ? resumed : START;
  if (from === START) {
    context.counters.countRevoked("admin", countEstimate, 1);
  }
  const tally = { erased: 0, newer: new Set<string>() };
  const erasure = { ...context, request, call, revision, tally };
  const next = await afterFirstWrite(erasePage(erasure, from));
  const completeAtMs = context.nowMs() + context.retentionMs() + TRIM_MARGIN_MS;
  const stage = next === undefined ? request.propagation : Propagation.COMMITTED;
  return {
    sessionsErased: BigInt(tally.erased),
    newerSessions: BigInt(tally.newer.size),
    // Whole seconds are rounded up, because they are often all that is displayed.
    completeAt: next ? undefined : millisToTimestamp(Math.ceil(completeAtMs / 1000) * 1000),
    revision: toWireRevision(revision),
    nextPageToken: next === undefined ? "" : [cutoff, next.scan, next.after ?? ""].join("."),
    ...(await context.propagation.waitFor(stage, { revisions: [revision], leaseMaxMs }, call)),
  };
}

function parsePageToken(text: string): (Cursor & { readonly cutoff: string }) | undefined {
  if (text === "") return undefined;
  const [, cutoff, scan, after, position = "0"] = PAGE_TOKEN.exec(text) ?? [];
  if (cutoff === undefined || BigInt(position) >= 2n ** 64n) {
    throw invalidPageToken();
  }
  return { cutoff, scan: scan === "archive" ? scan : "sessions", after };
}

function causeOf({ reasonAdmin }: EraseSubjectRequest): RevocationCause {
  return { reason: "admin", initiatingEntity: "admin", reasonAdmin, reasonUser: "" };
}

async function revokeSubject(
  { store, rates }: ErasureContext,
  request: EraseSubjectRequest,
  admitted: AdmittedCall,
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
      audit: admitted.origin,
      skipsArchive: true,
    });
  }
  let result = refuseReusedId(await revoke(true));
  if (result.kind === "no-sessions") {
    await rates.admitEmptyRevocation(admitted.callerKey);
    result = refuseReusedId(await revoke(false));
  }
  if (result.kind !== "revoked") throw internalError();
  return result;
}

/** Returns the start of the next page, or undefined if the erasure is finished. */
async function erasePage(erasure: Erasure, from: Cursor): Promise<Cursor | undefined> {
  const { request, call, tally } = erasure;
  const endsAtMs = systemClock.monotonicMs() + PAGE_MS;
  let next = await eraseStep(erasure, from);
  while (next !== undefined) {
    const isFull = tally.erased >= request.pageSize || systemClock.monotonicMs() >= endsAtMs;
    if (request.pageSize > 0 && isFull) break;
    if (!call.isAwaited()) {
      throw new RpcError(
        "STORE_OUTCOME_UNKNOWN",
        `The sessions are revoked, but the call stopped after erasing ${tally.erased} of them; ` +
          "retry to erase the rest",
      );
    }
    next = await eraseStep(erasure, next);
  }
  return next;
}

async function eraseStep(erasure: Erasure, { scan, after }: Cursor): Promise<Cursor | undefined> {
  const { store, request } = erasure;
  const owner = { tenantId: request.tenantId, subject: request.subject };
  const archivedWith = Buffer.from(Session.encode(Session.create(owner)).finish());
  const step = await store.scanSubject({
    ...{ ...owner, after },
    ...(scan === "archive" && { archivedWith }),
  });
  // The sessions of one step are independent. If one fails, the call still waits for the others.
  const results = await Promise.allSettled([
    ...step.sessionIds.map(async (sessionId) => {
      const record = await store.read(sessionId);
      if (record !== undefined) await eraseWithLinkedData(erasure, record);
    }),
    ...step.archived.map((record) => eraseWithLinkedData(erasure, record)),
  ]);
  for (const result of results) if (result.status === "rejected") throw result.reason;
  if (step.next !== undefined) return { scan, after: step.next };
  // The archive comes last, because the sweep after a cutoff adds the sessions that still exist.
  return scan === "sessions" ? { scan: "archive", after: undefined } : undefined;
}

/** Erases one of the subject's sessions last, because only its record leads to the other data. */
async function eraseWithLinkedData(erasure: Erasure, record: SessionRecord): Promise<void> {
  const { store, request, tally } = erasure;
  const { sessionId } = record;
  const { tenantId, subject, provider } = Session.decode(record.data);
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
  { store, request, call, counters, tally }: Erasure,
  sessionId: string,
): Promise<void> {
  let result = await store.erase(sessionId);
  if (result === "not-ended") {
    // The cutoff does not cover an anonymous session whose login stopped before replacing it.
    await store.revoke({
      ...{ sessionId, presentedDigest: undefined, request: undefined },
      ...{ cause: causeOf(request), eventId: randomBase62(22), audit: call.origin },
    });
    counters.countEvents(1);
    result = await store.erase(sessionId);
  }
  if (result === "not-ended") throw internalError();
  if (result === "erased") tally.erased += 1;
}
