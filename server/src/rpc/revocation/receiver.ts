import type { Clock } from "../../base/clock.js";
import type { Caller } from "../../callers/caller.js";
import { fromWireRevision } from "../../codec/convert.js";
import type { Revision } from "../../session/revision.js";
import type { WatcherIdentity } from "../../watch/stream/watcher-state.js";
import { createTenantFilter, type TenantFilter } from "../../watch/tail/tenant-filter.js";
import { tenantsToWatch } from "../admission/authorization.js";
import { enforceRules, invalidField } from "../rules/field-rules.js";
import { type PositionedRequest, RECEIVER_RULES } from "../rules/revocation-rules.js";
import { RpcError } from "../wire/status.js";

/*
 * Reads the part that both requests of the service share.
 *
 * A position comes from a client and proves nothing: it may be of another
 * deployment, of a restored backup, or made up. A position that cannot be true is
 * refused here. A revision ahead of this replica is not refused, because it may be
 * true: the replica may be the one that is behind.
 */

/** The validated part that both requests share. */
interface Receiver {
  readonly identity: WatcherIdentity;
  readonly filter: TenantFilter;
  readonly position: ReadonlyMap<number, Revision>;
}

/** The facts that a request is compared with. */
interface PositionBounds {
  readonly clock: Clock;
  readonly deploymentId: string;
  /** The heads that this replica knows. */
  readonly heads: readonly Revision[];
  /** Its tenants are meant where the request names none. */
  readonly caller: Caller;
}

// A generation is unix microseconds. Clocks that differ by more than this are a fault to be seen.
const GENERATION_AHEAD_MAX_US = 3_600_000_000;

/** Reads an untrusted request. Throws INVALID_ARGUMENT for a position that cannot be true. */
export function parseReceiver(request: PositionedRequest, bounds: PositionBounds): Receiver {
  enforceRules(RECEIVER_RULES, request);
  if (request.position.length > 0 && request.deploymentId !== bounds.deploymentId) {
    throw new RpcError(
      "WRONG_DEPLOYMENT",
      "Cannot resume: deployment_id does not match this deployment; retry without a position",
      { metadata: { field: "deployment_id" } },
    );
  }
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

function largestGeneration({ clock, heads }: PositionBounds): number {
  const known = heads.map(({ generation }) => generation);
  return Math.max(clock.wallMs() * 1000, ...known) + GENERATION_AHEAD_MAX_US;
}
