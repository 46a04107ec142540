import type { RevokeSubjectSessionsRequest, RevokeSubjectSessionsResponse } from "@coatcheck/proto";

import { randomBase62 } from "../../base/random.ts";
import { internalError, RpcError } from "../../calls/status.ts";
import { toWireRevision } from "../../session/codec/convert.ts";
import { subjectPartition } from "../../session/partition.ts";
import type { Revision } from "../../session/revision.ts";
import type { IdempotentRequest } from "../../store/commands/common.ts";
import type { DeviceProgress, RevokeScopeResult } from "../../store/commands/revoke-sessions.ts";
import { afterFirstWrite } from "../../store/steps.ts";
import { tooManyCutoffs } from "../common/every-partition.ts";
import { refuseReusedId, requestRecord } from "../common/idempotency.ts";
import { causeEffect, causeOf } from "../common/revocation.ts";
import type { AdmittedCall } from "../pipeline/admitted-call.ts";
import { enforceRules } from "../validation/field-rules.ts";
import { REVOKE_SUBJECT_RULES } from "../validation/revoke-rules.ts";
import type { SessionContext } from "./session-context.ts";

// At ten sessions per batch, this covers 100,000 sessions of one device. More than that indicates a
// runaway issuer. A retry with the same request id continues where the call stopped.
const DEVICE_BATCHES_MAX = 10_000;

interface RevokedSessions {
  readonly count: number;
  readonly revision: Revision;
  readonly leaseMaxMs: number;
}

/** Revokes all sessions of a subject with one cutoff, or those of one device individually. */
export async function revokeSubjectSessions(
  context: SessionContext,
  request: RevokeSubjectSessionsRequest,
  call: AdmittedCall,
): Promise<RevokeSubjectSessionsResponse> {
  enforceRules(REVOKE_SUBJECT_RULES, request);
  const ended =
    request.scope?.$case === "deviceId"
      ? await revokeDevice(context, { request, deviceId: request.scope.value }, call)
      : await revokeAll(context, request, call);
  const committed = { revisions: [ended.revision], leaseMaxMs: ended.leaseMaxMs };
  return {
    revokedCountEstimate: BigInt(ended.count),
    revision: toWireRevision(ended.revision),
    ...(await context.propagation.waitFor(request.propagation, committed, call)),
  };
}

async function revokeAll(
  context: SessionContext,
  request: RevokeSubjectSessionsRequest,
  { origin, callerKey }: AdmittedCall,
): Promise<RevokedSessions> {
  const { tenantId, subject } = request;
  const exceptSessionId =
    request.scope?.$case === "exceptSessionId" ? request.scope.value : undefined;
  async function revoke(ifAny: boolean): Promise<RevokeScopeResult> {
    return await context.store.revokeScope({
      partition: subjectPartition(tenantId, subject),
      scope: { kind: "subject", tenantId, subject, exceptSessionId, ifAny },
      cause: causeOf(request),
      request: idempotencyRecordOf(request),
      eventId: randomBase62(22),
      audit: origin,
    });
  }
  let result = refuseReusedId(await revoke(true));
  if (result.kind === "no-sessions") {
    // Only revocations that match no session are rate limited, and only the store can tell.
    await context.rateLimits.admitEmptyRevocation(callerKey);
    result = refuseReusedId(await revoke(false));
  }
  switch (result.kind) {
    case "revoked":
      context.counters.countRevoked(causeOf(request).reason, result.countEstimate, 1);
      return { ...result, count: result.countEstimate };
    case "except-not-live":
      throw new RpcError(
        "EXCEPT_SESSION_NOT_LIVE",
        "Nothing was revoked because except_session_id is not an active session of this " +
          "subject; correct or omit it, then retry",
        { metadata: { field: "except_session_id" } },
      );
    case "no-sessions":
      throw internalError();
    case "too-many-cutoffs":
      throw tooManyCutoffs(result.limit);
  }
}

async function revokeDevice(
  context: SessionContext,
  { request, deviceId }: { request: RevokeSubjectSessionsRequest; deviceId: string },
  call: AdmittedCall,
): Promise<RevokedSessions> {
  let progress: DeviceProgress | undefined;
  let ifAny = true;
  let counted = 0;
  for (let batch = 1; batch <= DEVICE_BATCHES_MAX; batch += 1) {
    const step = context.store.revokeDevice({
      tenantId: request.tenantId,
      subject: request.subject,
      deviceId,
      ifAny,
      progress,
      cause: causeOf(request),
      request: idempotencyRecordOf(request),
      eventId: randomBase62(22),
      audit: call.origin,
    });
    const result = refuseReusedId(counted === 0 ? await step : await afterFirstWrite(step));
    context.counters.countRevoked(causeOf(request).reason, result.progress.revokedCount - counted);
    counted = result.progress.revokedCount;
    progress = result.progress;
    if (result.finished && counted === 0 && ifAny) {
      // Only revocations that match no session are rate limited, and only the store can tell.
      await context.rateLimits.admitEmptyRevocation(call.callerKey);
      ifAny = false;
      // Search again, because a replaced session may have got its successor meanwhile.
      progress = undefined;
    } else if (result.finished) {
      context.counters.countEvents(1);
      return { count: counted, revision: progress.revision, leaseMaxMs: result.leaseMaxMs };
    }
    if (counted === 0) call.check();
    if (!call.isAwaited()) break;
  }
  throw new RpcError(
    "STORE_OUTCOME_UNKNOWN",
    `The call stopped after revoking ${counted} of the device's sessions; retry with the ` +
      "same request_id to revoke the rest",
    { metadata: { revoked: String(counted) } },
  );
}

function idempotencyRecordOf(request: RevokeSubjectSessionsRequest): IdempotentRequest | undefined {
  return requestRecord({
    method: "RevokeSubjectSessions",
    scope: [request.tenantId],
    requestId: request.requestId,
    effect: [
      request.subject,
      request.scope?.$case ?? "",
      request.scope?.value ?? "",
      ...causeEffect(request),
    ],
  });
}
