import type { SetIncidentModeRequest, SetIncidentModeResponse } from "@coatcheck/proto";

import { randomBase62 } from "../../base/random.js";
import { ceilMillis, millisToTimestamp } from "../../codec/convert.js";
import type { SetIncidentCommand, SetIncidentResult } from "../../store/incident.js";
import type { Store } from "../../store/store.js";
import { INCIDENT_HEARD_WITHIN_MS } from "../../watch/tail/incident-board.js";
import type { CallContext } from "../calls/call-context.js";
import { inEveryPartition } from "../calls/every-partition.js";
import { incidentRules } from "../rules/admin-rules.js";
import { enforceRules } from "../rules/field-rules.js";
import { effectiveWithinMs, toEffectiveWithin } from "../wire/effective-within.js";

/** The parts that SetIncidentMode works with. */
export interface IncidentEnvironment {
  readonly store: Pick<Store, "setIncident" | "replacedForMs">;
  /** The staleness bound L of quiet times, in ms. */
  readonly maxStalenessMs: number;
}

/**
 * Tightens the deployment for a time. Leases that were granted before hold until they lapse:
 * for the old bound, counted from when the last replica has heard of the new one or, if it
 * hears nothing, has stopped granting. The last call replaces the mode as a whole; a setting
 * that it leaves out is as configured.
 */
export async function setIncidentMode(
  environment: IncidentEnvironment,
  request: SetIncidentModeRequest,
  { origin }: CallContext,
): Promise<SetIncidentModeResponse> {
  const { store, maxStalenessMs } = environment;
  enforceRules(incidentRules(maxStalenessMs), request);
  const mode = {
    lastsMs: request.lasts === undefined ? 0 : ceilMillis(request.lasts),
    maxStalenessMs:
      request.maxStaleness === undefined ? undefined : ceilMillis(request.maxStaleness),
    stopCaching: request.stopCaching,
    stopCreating: request.stopCreating,
    eventId: randomBase62(22),
  };
  const set = await setEverywhere(store, { ...mode, audit: origin, reasonAdmin: describe(mode) });
  const ends = set.flatMap(({ endsAtMs }) => (endsAtMs === undefined ? [] : [endsAtMs]));
  const leaseMaxMs = Math.max(...set.map((one) => one.leaseMaxMs));
  const heardMs = effectiveWithinMs(leaseMaxMs, store.replacedForMs()) + INCIDENT_HEARD_WITHIN_MS;
  return {
    endsAt: ends.length === 0 ? undefined : millisToTimestamp(Math.max(...ends)),
    effectiveWithin: toEffectiveWithin(heardMs),
  };
}

type Setting = Omit<SetIncidentCommand, "partition" | "rank" | "leads">;

async function setEverywhere(
  store: IncidentEnvironment["store"],
  setting: Setting,
): Promise<readonly SetIncidentResult[]> {
  const lead = await setRanked(store, setting, 0);
  if (lead.highest === lead.rank) {
    return lead.set;
  }
  // A later call overtook this one, which is settled by going after it; or the first partition
  // has lost in a failover how far it had counted.
  return (await setRanked(store, { ...setting, audit: undefined }, lead.highest + 1)).set;
}

/** Ranks the call in the first partition, then sets the others by that rank. */
async function setRanked(
  store: IncidentEnvironment["store"],
  setting: Setting,
  rankMin: number,
): Promise<{ set: readonly SetIncidentResult[]; rank: number; highest: number }> {
  const first = await store.setIncident({ ...setting, partition: 0, rank: rankMin, leads: true });
  const { rank } = first;
  const set = await inEveryPartition("set the incident mode", async (partition) => {
    return partition === 0
      ? first
      : await store.setIncident({ ...setting, partition, rank, leads: false, audit: undefined });
  });
  return { set, rank, highest: Math.max(...set.map((one) => one.rank)) };
}

/** The words of the audit trail: its reader wants to know more than that there was a call. */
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
