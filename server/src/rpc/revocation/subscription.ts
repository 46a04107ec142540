import type { Clock } from "../../base/clock.ts";
import { RpcError } from "../../calls/status.ts";
import type { Caller } from "../../configuration/callers/caller.ts";
import { createTenantFilter, type TenantFilter } from "../../revocations/log/tenant-filter.ts";
import type { WatcherIdentity } from "../../revocations/stream/watcher-types.ts";
import { fromWireRevision } from "../../session/codec/convert.ts";
import type { Revision } from "../../session/revision.ts";
import { tenantsToWatch } from "../auth/authorization.ts";
import { enforceRules, invalidField } from "../validation/field-rules.ts";
import { type PositionedRequest, SUBSCRIPTION_RULES } from "../validation/watch-rules.ts";

/*
 * Parses the fields that WatchRevocations and SyncRevocations share.
 *
 * The client's log position is untrusted. It may come from another deployment or a restored backup,
 * or be invented. An impossible position is rejected here. A revision that is ahead of this
 * authority instance is accepted, because the instance may be the one that is behind.
 */

/** The validated identity, tenant filter and log position of a watch or Sync request. */
export interface Subscription {
  readonly identity: WatcherIdentity;
  readonly filter: TenantFilter;
  readonly position: ReadonlyMap<number, Revision>;
}

/** The server state that a request is validated against. */
interface PositionBounds {
  readonly clock: Clock;
  readonly deploymentId: string;
  /** The latest head of each partition that this authority instance has read. */
  readonly heads: readonly Revision[];
  /** If the request names no tenants, it gets all tenants of this caller. */
  readonly caller: Caller;
}

// A generation is a Unix time in microseconds. Clock skew above one hour is reported as an error.
const GENERATION_AHEAD_MAX_US = 3_600_000_000;

/** Parses an untrusted request. Throws INVALID_ARGUMENT if its position is impossible. */
export function parseSubscription(
  request: PositionedRequest,
  bounds: PositionBounds,
): Subscription {
  const position = parsePosition(request, bounds);
  return {
    identity: {
      caller: bounds.caller.name,
      clientName: request.clientName,
      instanceId: request.instanceId,
      sdkVersion: request.sdkVersion,
    },
    filter: createTenantFilter(tenantsToWatch(bounds.caller, request.tenantIds)),
    position,
  };
}

/** Checks the rules of a request, and returns its position. */
export function parsePosition(
  request: PositionedRequest,
  bounds: PositionBounds,
): ReadonlyMap<number, Revision> {
  enforceRules(SUBSCRIPTION_RULES, request);
  if (request.position.length > 0) requireDeployment(request.deploymentId, bounds.deploymentId);
  const generationMax = largestGeneration(bounds);
  const position = new Map<number, Revision>();
  for (const revision of request.position.map(fromWireRevision)) {
    if (revision.generation > generationMax) {
      throw invalidField(
        "position.generation",
        "a timestamp at most one hour ahead of this authority instance",
      );
    }
    position.set(revision.partition, revision);
  }
  return position;
}

/** Throws WRONG_DEPLOYMENT if a position comes from another deployment. */
export function requireDeployment(claimed: string, actual: string): void {
  if (claimed === actual) return;
  throw new RpcError(
    "WRONG_DEPLOYMENT",
    "Cannot resume: deployment_id does not match this deployment; retry without a position",
    { metadata: { field: "deployment_id" } },
  );
}

function largestGeneration({ clock, heads }: PositionBounds): number {
  const known = heads.map(({ generation }) => generation);
  return Math.max(clock.wallMs() * 1000, ...known) + GENERATION_AHEAD_MAX_US;
}
