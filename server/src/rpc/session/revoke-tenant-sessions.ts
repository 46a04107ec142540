import {
  Propagation,
  type RevokeTenantSessionsRequest,
  type RevokeTenantSessionsResponse,
} from "@coatcheck/proto";

import { ceilMillis, toWireRevision } from "../../session/codec/convert.ts";
import { encodeFilter } from "../../session/codec/search-filter.ts";
import { revokeInEveryPartition } from "../common/every-partition.ts";
import { causeEffect, causeOf } from "../common/revocation.ts";
import type { AdmittedCall } from "../pipeline/admitted-call.ts";
import { estimateSessions, type SessionEstimate } from "./estimate-sessions.ts";
import type { SessionContext } from "./session-context.ts";

/**
 * Revokes a tenant's sessions with one cutoff per partition, or only counts them in a dry run. The
 * request must already have been validated.
 */
export async function revokeTenantSessions(
  context: SessionContext,
  request: RevokeTenantSessionsRequest,
  call: AdmittedCall,
): Promise<RevokeTenantSessionsResponse> {
  const { tenantId, clientId, createdBefore } = request;
  // Round up, so that a session created in the preceding whole millisecond is included.
  const createdBeforeMs = createdBefore && ceilMillis(createdBefore);
  if (request.dryRun) {
    const { counts, sampled } = await estimate(context, request);
    return {
      matchedEstimate: BigInt(counts.reduce((sum, count) => sum + count, 0)),
      revisions: [],
      achieved: Propagation.UNSPECIFIED,
      effectiveWithin: undefined,
      sampled,
    };
  }
  // The store knows the tenant's total, so only a filtered revocation needs an estimate.
  const isFiltered = clientId !== "" || createdBefore !== undefined;
  const expected = isFiltered ? await estimateIfPossible(context, request) : undefined;
  const cutoff = await revokeInEveryPartition(context.store, {
    scopeIn: (partition) => ({
      ...{ kind: "tenant", tenantId, clientId, createdBeforeMs },
      countEstimate: expected?.counts[partition],
    }),
    cause: causeOf(request),
    call: {
      method: "RevokeTenantSessions",
      scope: [tenantId],
      requestId: request.requestId,
      effect: [clientId, String(createdBeforeMs), ...causeEffect(request)],
    },
    audit: call.origin,
  });
  context.counters.countRevoked(
    causeOf(request).reason,
    cutoff.countEstimate,
    cutoff.revisions.length,
  );
  return {
    matchedEstimate: BigInt(cutoff.countEstimate),
    revisions: cutoff.revisions.map(toWireRevision),
    sampled: false,
    ...(await context.propagation.waitFor(request.propagation, cutoff, call)),
  };
}

async function estimate(
  context: SessionContext,
  { tenantId, clientId, createdBefore }: RevokeTenantSessionsRequest,
): Promise<SessionEstimate> {
  return await estimateSessions(context, {
    tenantId,
    createdBeforeMs: createdBefore && ceilMillis(createdBefore),
    dataContains: encodeFilter({ clientId, deviceId: "", ipAddress: "", origin: "" }),
  });
}

/** Estimates the count but ignores failures, which must not prevent the revocation. */
async function estimateIfPossible(
  context: SessionContext,
  request: RevokeTenantSessionsRequest,
): Promise<SessionEstimate | undefined> {
  try {
    return await estimate(context, request);
  } catch {
    return undefined;
  }
}
