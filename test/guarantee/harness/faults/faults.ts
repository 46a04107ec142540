import { seededRandom } from "../../../kit/random/seeded-random.js";
import { CLOCK_FAULTS } from "./clocks.js";
import { DISK_FAULTS } from "./disk.js";
import type { Fault } from "./fault.js";
import { INCIDENT_FAULTS } from "./incident.js";
import { ITEM_STREAM_FAULTS } from "./item-streams.js";
import { NETWORK_FAULTS } from "./network.js";
import { choosePairs } from "./pairs.js";
import { PROCESS_FAULTS } from "./processes.js";
import { REDIS_FAULTS } from "./redis.js";
import { RESOURCE_FAULTS } from "./resources.js";
import { VOTE_FAULTS } from "./votes.js";

/** Kinds of faults that disturb the same part of the system. */
export interface Family {
  readonly name: string;
  readonly faults: readonly Fault[];
}

/** Returns every kind of fault. The seed chooses the pairs. */
export function faultFamilies(seed: number): readonly Family[] {
  return [
    { name: "processes", faults: PROCESS_FAULTS },
    { name: "network", faults: NETWORK_FAULTS },
    { name: "item streams", faults: ITEM_STREAM_FAULTS },
    { name: "Redis", faults: REDIS_FAULTS },
    { name: "disk", faults: DISK_FAULTS },
    { name: "clocks", faults: CLOCK_FAULTS },
    { name: "incident mode", faults: INCIDENT_FAULTS },
    { name: "resources", faults: RESOURCE_FAULTS },
    { name: "pairs", faults: choosePairs(seededRandom(seed)) },
  ];
}

/** Returns the kinds of faults for instances that vote. Their Redis has no `min-replicas-to-write`. */
export function faultFamiliesWithVotes(seed: number): readonly Family[] {
  return [
    ...filterFaults(faultFamilies(seed), ({ name }) => !name.includes("one authority still asks")),
    { name: "votes", faults: VOTE_FAULTS },
  ];
}

/** Keeps the faults that pass `test`, and the families that have any. */
export function filterFaults(
  families: readonly Family[],
  test: (fault: Fault) => boolean,
): readonly Family[] {
  return families
    .map(({ name, faults }) => ({ name, faults: faults.filter(test) }))
    .filter(({ faults }) => faults.length > 0);
}
