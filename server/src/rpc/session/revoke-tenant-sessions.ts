import {
  Propagation,
  type RevokeTenantSessionsRequest,
  type RevokeTenantSessionsResponse,
} from "@coatcheck/proto";

import { ceilMillis, toWireRevision } from "../../session/codec/convert.js";
import { encodeFilter } from "../../session/codec/search-filter.js";
import type { CallContext } from "../pipeline/call-context.js";
import { cutEverywhere } from "../pipeline/every-partition.js";
import { causeEffect, causeOf } from "../wire/revocation-cause.js";
import { estimateSessions, type SessionEstimate } from "./estimate-sessions.js";
import type { SessionEnvironment } from "./session-environment.js";

/**
 * Revokes a tenant's sessions with one cutoff per partition, or only counts them in a dry run. The
 * request must already have been validated.
 */
export async function revokeTenantSessions(
  environment: SessionEnvironment,
  request: RevokeTenantSessionsRequest,
  context: CallContext,
): Promise<RevokeTenantSessionsResponse> {
  const { tenantId, clientId, createdBefore } = request;
  // Round up, so that a session created in the preceding whole millisecond is included.
  const createdBeforeMs = createdBefore && ceilMillis(createdBefore);
  if (request.dryRun) {
    const { counts, sampled } = await estimate(environment, request);
    return {
      matchedEstimate: BigInt(counts.reduce((sum, count) => sum + count, 0)),
      revisions: [],
      achieved: Propagation.UNSPECIFIED,
      effectiveWithin: undefined,
      sampled,
    };
  }
  // The store knows the tenant's total, so only a filtered revocation needs an estimate.
  const isNarrow = clientId !== "" || createdBefore !== undefined;
  const expected = isNarrow ? await estimateIfPossible(environment, request) : undefined;
  const cut = await cutEverywhere(environment.store, {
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
    audit: context.origin,
  });
  environment.counters.countEvents(cut.revisions.length);
  environment.counters.countEnded(causeOf(request).reason, cut.countEstimate);
  return {
    matchedEstimate: BigInt(cut.countEstimate),
    revisions: cut.revisions.map(toWireRevision),
    sampled: false,
    ...(await environment.waits.reach(request.propagation, cut, context)),
  };
}

async function estimate(
  environment: SessionEnvironment,
  { tenantId, clientId, createdBefore }: RevokeTenantSessionsRequest,
): Promise<SessionEstimate> {
  return await estimateSessions(environment, {
    tenantId,
    createdBeforeMs: createdBefore && ceilMillis(createdBefore),
    factsWith: encodeFilter({ clientId, deviceId: "", ipAddress: "", origin: "" }),
  });
}

/** Estimates the count but ignores failures, which must not prevent the revocation. */
async function estimateIfPossible(
  environment: SessionEnvironment,
  request: RevokeTenantSessionsRequest,
): Promise<SessionEstimate | undefined> {
  try {
    return await estimate(environment, request);
  } catch {
    return undefined;
  }
}
