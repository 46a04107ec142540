import type { SyncRevocationsRequest } from "@coatcheck/proto";

import { buildPastEvents, floorsOf } from "../../revocations/sync/past-events.ts";
import {
  ALL_UNCHANGED,
  buildSyncResult,
  type SyncResult,
} from "../../revocations/sync/sync-result.ts";
import { fromWireRevision } from "../../session/codec/convert.ts";
import type { Revision } from "../../session/revision.ts";
import type { AdmittedCall } from "../pipeline/admitted-call.ts";
import { enforceRules } from "../validation/field-rules.ts";
import { SYNC_RULES } from "../validation/watch-rules.ts";
import { encodeSyncResponse } from "../wire/event-codec.ts";
import type { RevocationContext } from "./revocation-context.ts";
import { parseSubscription, type Subscription } from "./subscription.ts";

/** Past events may delay a Sync by this share of the staleness bound, which leaves its lease intact. */
const PAST_WAIT_FRACTION = 1 / 60;

/** A Sync whose request has been validated. */
export interface ParsedSync extends Subscription {
  readonly deploymentId: string;
  /** True for the short form of a stream. */
  readonly isRenewal: boolean;
}

/** Validates a complete Sync request. */
export async function parseSync(
  context: RevocationContext,
  request: SyncRevocationsRequest,
  { caller }: Pick<AdmittedCall, "caller">,
): Promise<ParsedSync> {
  const { hub, clock } = context;
  enforceRules(SYNC_RULES, request);
  const deploymentId = await context.deploymentId();
  const bounds = { clock, deploymentId, heads: hub.heads(), caller };
  return { ...parseSubscription(request, bounds), deploymentId, isRenewal: false };
}

/** Serves a Sync in either form, and returns the encoded response. */
export async function serveSync(
  context: RevocationContext,
  { sync, request }: { readonly sync: ParsedSync; readonly request: SyncRevocationsRequest },
  call: Pick<AdmittedCall, "caller" | "leftMs" | "leave">,
): Promise<Buffer> {
  const { hub, clock, maxStalenessMs, counters, incidents, syncClients } = context;
  const { identity, filter, position, isRenewal } = sync;
  // A client's Sync timeout is a quarter of the bound that it was last granted. A bound of 0 leaves
  // that timeout unchanged, so the configured bound is used in that case.
  const boundMs = incidents.maxStalenessMs === 0 ? maxStalenessMs : incidents.maxStalenessMs;
  // A short timeout reveals a client whose bound is lower, and that cannot wait for L/6.
  const timeoutMs = call.leftMs();
  const waitMaxMs = request.mayWait ? timeoutMs / 3 : 0;
  // A stream has one renewal at a time, so the limit on streams bounds the waiting ones.
  const onWait = isRenewal ? call.leave.bind(call) : undefined;
  const result = await buildSyncResult(
    { hub, clock, maxStalenessMs: Math.min(boundMs, 5 * timeoutMs) },
    { identity, filter, position, isRenewal, waitMaxMs, onWait },
  );
  const staleAccepts = Number(request.staleAccepts);
  counters.syncs += 1;
  counters.staleAccepts += staleAccepts;
  syncClients.record({
    identity,
    position: positionAfter(result, position),
    staleAllowed: request.staleAllowed,
    staleAccepts,
  });
  const { signedSessionKeysId: keysId, lookBack } = request;
  const signedSessions =
    keysId === undefined
      ? undefined
      : context.signedSessionKeyring.grant(call.caller, sync.deploymentId, keysId);
  const past =
    lookBack === undefined || signedSessions?.storeTime === undefined
      ? undefined
      : await buildPastEvents(context, {
          floors: floorsOf(lookBack.floors.map(fromWireRevision), position, result.heads),
          filter,
          sinceMs: clock.wallMs() - context.headerLifetimeMs(),
          waitMaxMs: Math.min(boundMs * PAST_WAIT_FRACTION, call.leftMs() / 2),
        });
  return encodeSyncResponse(result, {
    deploymentId: isRenewal ? "" : sync.deploymentId,
    coverage: isRenewal || request.tenantIds.length > 0 ? undefined : filter.coverage,
    // Read the bound again, because the pulls for this response may have changed the incident mode.
    maxStalenessMs: incidents.maxStalenessMs,
    delegationKeys: context.delegationSigner.keysFor(call.caller),
    signedSessions,
    past,
  });
}

/** Returns the client's log position after it has applied the response. */
function positionAfter(
  { ranges, unchanged }: SyncResult,
  position: Subscription["position"],
): { values(): Iterable<Revision> } {
  if (unchanged === ALL_UNCHANGED) return position;
  const same = [...position.values()].filter(
    ({ partition }) => (unchanged & (1 << partition)) !== 0,
  );
  return [...ranges.map(({ through }) => through), ...same];
}
