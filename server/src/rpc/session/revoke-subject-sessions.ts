import type { RevokeSubjectSessionsRequest, RevokeSubjectSessionsResponse } from "@coatcheck/proto";

import { randomBase62 } from "../../base/random.js";
import { toWireRevision } from "../../session/codec/convert.js";
import { subjectPartition } from "../../session/partition.js";
import type { Revision } from "../../session/revision.js";
import type { IdempotentRequest } from "../../store/commands/common.js";
import type { DeviceProgress, RevokeScopeResult } from "../../store/commands/revoke-sessions.js";
import { afterFirstWrite } from "../../store/steps.js";
import { tooManyCutoffs } from "../common/every-partition.js";
import { refuseReusedId, requestRecord } from "../common/idempotency.js";
import { causeEffect, causeOf } from "../common/revocation.js";
import type { AdmittedCall } from "../pipeline/admitted-call.js";
import { enforceRules } from "../validation/field-rules.js";
import { REVOKE_SUBJECT_RULES } from "../validation/revoke-rules.js";
import { internalError, RpcError } from "../wire/status.js";
import type { SessionContext } from "./session-context.js";

// At ten sessions per batch, this covers 100,000 sessions of one device. More than that indicates a
// runaway issuer. A retry with the same request id continues where the call stopped.
const DEVICE_BATCHES_MAX = 10_000;

interface Ended {
  readonly count: number;
  readonly revision: Revision;
  readonly leaseMaxMs: number;
}

/** Revokes all sessions of a subject with one cutoff, or those of one device individually. */
export async function revokeSubjectSessions(
  environment: SessionContext,
  request: RevokeSubjectSessionsRequest,
  context: AdmittedCall,
): Promise<RevokeSubjectSessionsResponse> {
  enforceRules(REVOKE_SUBJECT_RULES, request);
  const ended =
    request.scope?.$case === "deviceId"
      ? await revokeDevice(environment, { request, deviceId: request.scope.value }, context)
      : await revokeAll(environment, request, context);
  const committed = { revisions: [ended.revision], leaseMaxMs: ended.leaseMaxMs };
  return {
    revokedCountEstimate: BigInt(ended.count),
    revision: toWireRevision(ended.revision),
    ...(await environment.propagation.waitFor(request.propagation, committed, context)),
  };
}

async function revokeAll(
  environment: SessionContext,
  request: RevokeSubjectSessionsRequest,
  { origin, callerKey }: AdmittedCall,
): Promise<Ended> {
  const { tenantId, subject } = request;
  const exceptSessionId =
    request.scope?.$case === "exceptSessionId" ? request.scope.value : undefined;
  async function revoke(ifAny: boolean): Promise<RevokeScopeResult> {
    return await environment.store.revokeScope({
      partition: subjectPartition(tenantId, subject),
      scope: { kind: "subject", tenantId, subject, exceptSessionId, ifAny },
      cause: causeOf(request),
      request: recordOf(request),
      eventId: randomBase62(22),
      audit: origin,
    });
  }
  let result = refuseReusedId(await revoke(true));
  if (result.kind === "no-sessions") {
    // Only revocations that match no session are rate limited, and only the store can tell.
    await environment.rateLimits.admitEmptyRevocation(callerKey);
    result = refuseReusedId(await revoke(false));
  }
  switch (result.kind) {
    case "revoked":
      environment.counters.countEvents(1);
      environment.counters.countEnded(causeOf(request).reason, result.countEstimate);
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
  environment: SessionContext,
  { request, deviceId }: { request: RevokeSubjectSessionsRequest; deviceId: string },
  context: AdmittedCall,
): Promise<Ended> {
  let progress: DeviceProgress | undefined;
  let ifAny = true;
  let counted = 0;
  for (let batch = 1; batch <= DEVICE_BATCHES_MAX; batch += 1) {
    const step = environment.store.revokeDevice({
      tenantId: request.tenantId,
      subject: request.subject,
      deviceId,
      ifAny,
      progress,
      cause: causeOf(request),
      request: recordOf(request),
      eventId: randomBase62(22),
      audit: context.origin,
    });
    const made = refuseReusedId(counted === 0 ? await step : await afterFirstWrite(step));
    environment.counters.countEvents(made.progress.revokedCount - counted);
    environment.counters.countEnded(causeOf(request).reason, made.progress.revokedCount - counted);
    counted = made.progress.revokedCount;
    progress = made.progress;
    if (made.finished && counted === 0 && ifAny) {
      // Only revocations that match no session are rate limited, and only the store can tell.
      await environment.rateLimits.admitEmptyRevocation(context.callerKey);
      ifAny = false;
    } else if (made.finished) {
      environment.counters.countEvents(1);
      return { count: counted, revision: progress.revision, leaseMaxMs: made.leaseMaxMs };
    }
    if (counted === 0) context.check();
    if (!context.isAwaited()) break;
  }
  throw new RpcError(
    "STORE_OUTCOME_UNKNOWN",
    `The call stopped after revoking ${counted} of the device's sessions; retry with the ` +
      "same request_id to revoke the rest",
    { metadata: { revoked: String(counted) } },
  );
}

function recordOf(request: RevokeSubjectSessionsRequest): IdempotentRequest | undefined {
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
