import {
  type BatchRevokeSessionsRequest,
  type BatchRevokeSessionsResponse,
  InitiatingEntity,
} from "@coatcheck/proto";

import { randomBase62 } from "../../base/random.ts";
import { toWireRevision } from "../../session/codec/convert.ts";
import { partitionOf } from "../../session/partition.ts";
import { laterRevision, type Revision } from "../../session/revision.ts";
import type { RevokeResult } from "../../store/commands/revoke-sessions.ts";
import { afterFirstWrite } from "../../store/steps.ts";
import { preconditionOf } from "../auth/authorization.ts";
import { inEveryPartition } from "../common/every-partition.ts";
import { refuseReusedId, requestRecord } from "../common/idempotency.ts";
import { causeEffect, causeOf } from "../common/revocation.ts";
import type { AdmittedCall } from "../pipeline/admitted-call.ts";
import { enforceRules } from "../validation/field-rules.ts";
import { BATCH_REVOKE_RULES } from "../validation/revoke-rules.ts";
import type { RevokeContext } from "./revoke-all-sessions.ts";

interface Totals {
  readonly revoked: number;
  readonly alreadyRevoked: number;
  /** The latest revision among the results, or undefined if there is none yet. */
  readonly revision: Revision | undefined;
  readonly leaseMaxMs: number;
}

/**
 * Revokes each listed session as RevokeSession does, sequentially within each partition. A call
 * that stops halfway has revoked some sessions, and a retry revokes the rest. Events for unknown
 * sessions are not rate limited here, because that must not block the other revocations, and an
 * admin can fill the log by revoking tenants anyway.
 */
export async function batchRevokeSessions(
  { store, counters, propagation }: RevokeContext,
  request: BatchRevokeSessionsRequest,
  call: AdmittedCall,
): Promise<BatchRevokeSessionsResponse> {
  enforceRules(BATCH_REVOKE_RULES, request);
  const sessionIds = [...new Set(request.sessionIds)];
  const adminRequest = { ...request, initiatingEntity: InitiatingEntity.ADMIN };
  const cause = causeOf(adminRequest);
  async function revokeInPartition(partition: number): Promise<Totals> {
    let totals: Totals = { revoked: 0, alreadyRevoked: 0, revision: undefined, leaseMaxMs: 0 };
    for (const sessionId of sessionIds.filter((id) => partitionOf(id) === partition)) {
      const step = store.revoke({
        sessionId,
        presentedDigest: undefined,
        precondition: preconditionOf(call.caller, request),
        cause,
        notifiesCaches: true,
        successors: {},
        request: requestRecord({
          method: "BatchRevokeSessions",
          scope: [sessionId],
          requestId: request.requestId,
          effect: causeEffect(adminRequest),
        }),
        eventId: randomBase62(22),
        audit: call.origin,
      });
      const result = refuseReusedId(
        totals.revoked === 0 ? await step : await afterFirstWrite(step),
      );
      if (result.kind === "caches-notified") counters.countEvents(1);
      if ("revision" in result) totals = add(totals, result);
    }
    return totals;
  }
  const partitions = [...new Set(sessionIds.map(partitionOf))];
  const all = await inEveryPartition("revoke sessions", revokeInPartition, partitions);
  const revoked = all.reduce((sum, one) => sum + one.revoked, 0);
  const alreadyRevoked = all.reduce((sum, one) => sum + one.alreadyRevoked, 0);
  counters.countRevoked(cause.reason, revoked);
  const revisions = all.flatMap(({ revision }) => revision ?? []);
  const leaseMaxMs = Math.max(0, ...all.map((one) => one.leaseMaxMs));
  return {
    revoked,
    alreadyRevoked,
    notFound: sessionIds.length - revoked - alreadyRevoked,
    revisions: revisions.map(toWireRevision),
    ...(await propagation.waitFor(request.propagation, { revisions, leaseMaxMs }, call)),
  };
}

function add(
  totals: Totals,
  result: Extract<RevokeResult, { readonly revision: Revision }>,
): Totals {
  const { kind, revision, leaseMaxMs } = result;
  return {
    revoked: totals.revoked + (kind === "revoked" ? 1 : 0),
    alreadyRevoked: totals.alreadyRevoked + (kind === "already-revoked" ? 1 : 0),
    revision: laterRevision(totals.revision ?? revision, revision),
    leaseMaxMs: Math.max(totals.leaseMaxMs, leaseMaxMs),
  };
}
