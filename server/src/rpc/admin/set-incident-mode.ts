import type { SetIncidentModeRequest, SetIncidentModeResponse } from "@coatcheck/proto";

import { randomBase62 } from "../../base/random.ts";
import { INCIDENT_MODE_MAX_AGE_MS } from "../../revocations/log/incident-tracker.ts";
import { ceilMillis, millisToTimestamp } from "../../session/codec/convert.ts";
import type { SetIncidentCommand, SetIncidentResult } from "../../store/incident.ts";
import type { Store } from "../../store/store.ts";
import { inEveryPartition } from "../common/every-partition.ts";
import { effectiveWithinMs, toEffectiveWithin } from "../common/propagation.ts";
import type { AdmittedCall } from "../pipeline/admitted-call.ts";
import { incidentRules } from "../validation/admin-rules.ts";
import { enforceRules } from "../validation/field-rules.ts";

export interface IncidentContext {
  readonly store: Pick<Store, "setIncident" | "stalePrimaryWindowMs">;
  /** The configured staleness bound L, which applies outside incident mode, in ms. */
  readonly maxStalenessMs: number;
}

/**
 * Applies temporary restrictions to the deployment. Leases granted earlier stay valid for the old
 * bound, counted from when the last authority instance has learned of the new mode or, if it cannot
 * reach the store, has stopped granting leases. Each call replaces the whole mode, so an omitted
 * setting returns to its configured value.
 */
export async function setIncidentMode(
  context: IncidentContext,
  request: SetIncidentModeRequest,
  { origin }: AdmittedCall,
): Promise<SetIncidentModeResponse> {
  const { store, maxStalenessMs } = context;
  enforceRules(incidentRules(maxStalenessMs), request);
  const mode = {
    lastsMs: request.lasts === undefined ? 0 : ceilMillis(request.lasts),
    maxStalenessMs:
      request.maxStaleness === undefined ? undefined : ceilMillis(request.maxStaleness),
    stopCaching: request.stopCaching,
    stopCreating: request.stopCreating,
    eventId: randomBase62(22),
  };
  const results = await setEverywhere(store, {
    ...mode,
    audit: origin,
    reasonAdmin: describe(mode),
  });
  const endTimesMs = results.flatMap(({ endsAtMs }) => (endsAtMs === undefined ? [] : [endsAtMs]));
  const leaseMaxMs = Math.max(...results.map((one) => one.leaseMaxMs));
  const deliveryMs =
    effectiveWithinMs(leaseMaxMs, store.stalePrimaryWindowMs()) + INCIDENT_MODE_MAX_AGE_MS;
  return {
    endsAt: endTimesMs.length === 0 ? undefined : millisToTimestamp(Math.max(...endTimesMs)),
    effectiveWithin: toEffectiveWithin(deliveryMs),
  };
}

type Setting = Omit<SetIncidentCommand, "partition" | "rank" | "leads">;

async function setEverywhere(
  store: IncidentContext["store"],
  setting: Setting,
): Promise<readonly SetIncidentResult[]> {
  const first = await setRanked(store, setting, 0);
  if (first.highest === first.rank) {
    return first.results;
  }
  // Another partition has a higher rank, because a concurrent call overtook this one or partition 0
  // lost its rank counter in a failover. Write the mode again with a rank above it.
  return (await setRanked(store, { ...setting, audit: undefined }, first.highest + 1)).results;
}

/** Takes a rank from partition 0, then writes the mode to the others with that rank. */
async function setRanked(
  store: IncidentContext["store"],
  setting: Setting,
  rankMin: number,
): Promise<{ results: readonly SetIncidentResult[]; rank: number; highest: number }> {
  const first = await store.setIncident({ ...setting, partition: 0, rank: rankMin, leads: true });
  const { rank } = first;
  const results = await inEveryPartition("set the incident mode", async (partition) => {
    return partition === 0
      ? first
      : await store.setIncident({ ...setting, partition, rank, leads: false, audit: undefined });
  });
  return { results, rank, highest: Math.max(...results.map((one) => one.rank)) };
}

/** Describes the settings for the audit trail entry. */
function describe(mode: Omit<Setting, "audit" | "reasonAdmin">): string {
  if (mode.lastsMs === 0) {
    return "ended";
  }
  const switches = [
    mode.maxStalenessMs === undefined ? "" : `max_staleness ${mode.maxStalenessMs} ms`,
    mode.stopCaching ? "stop_caching" : "",
    mode.stopCreating ? "stop_creating" : "",
  ];
  return `${switches.filter((text) => text !== "").join(", ")} for ${mode.lastsMs / 1000} s`;
}
