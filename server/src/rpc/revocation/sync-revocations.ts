import type { SyncRevocationsRequest } from "@coatcheck/proto";

import type { Caller } from "../../configuration/callers/caller.js";
import { buildSyncResult, type SyncResult } from "../../revocations/sync/sync-result.js";
import type { Revision } from "../../session/revision.js";
import { enforceRules } from "../validation/field-rules.js";
import { SYNC_RULES } from "../validation/watch-rules.js";
import { encodeSyncResponse } from "../wire/event-codec.js";
import type { RevocationContext } from "./revocation-context.js";
import { parseSubscription } from "./subscription.js";

/** Handles SyncRevocations and returns the encoded response. */
export async function syncRevocations(
  context: RevocationContext,
  request: SyncRevocationsRequest,
  caller: Caller,
): Promise<Buffer> {
  const { hub, clock, maxStalenessMs, counters, incidents, syncClients } = context;
  enforceRules(SYNC_RULES, request);
  const deploymentId = await context.deploymentId();
  const subscription = parseSubscription(request, {
    clock,
    deploymentId,
    heads: hub.heads(),
    caller,
  });
  // A client's Sync timeout is a quarter of the bound that it was last granted. A bound of 0 leaves
  // that timeout unchanged, so the configured bound is used in that case.
  const boundMs = incidents.maxStalenessMs === 0 ? maxStalenessMs : incidents.maxStalenessMs;
  const result = await buildSyncResult({ hub, clock, maxStalenessMs: boundMs }, subscription);
  counters.syncs += 1;
  counters.staleAccepts += Number(request.staleAccepts);
  syncClients.record({
    identity: subscription.identity,
    position: positionOf(result),
    staleAllowed: request.staleAllowed,
    staleAccepts: Number(request.staleAccepts),
  });
  const coverage = request.tenantIds.length === 0 ? subscription.filter.coverage : undefined;
  // Read the bound again, because the pulls for this response may have changed the incident mode.
  return encodeSyncResponse(result, {
    deploymentId,
    coverage,
    maxStalenessMs: incidents.maxStalenessMs,
  });
}

/** Returns the client's log position after it has applied the response. */
function positionOf({ ranges }: SyncResult): readonly Revision[] {
  return ranges.map(({ through }) => through);
}
