import { seededRandom } from "../../../kit/random/seeded-random.ts";
import { CLOCK_FAULTS } from "./clocks.ts";
import { DISK_FAULTS } from "./disk.ts";
import type { Fault } from "./fault.ts";
import { INCIDENT_FAULTS } from "./incident.ts";
import { ITEM_STREAM_FAULTS } from "./item-streams.ts";
import { NETWORK_FAULTS } from "./network.ts";
import { choosePairs } from "./pairs.ts";
import { PROCESS_FAULTS } from "./processes.ts";
import { REDIS_FAULTS } from "./redis.ts";
import { RESOURCE_FAULTS } from "./resources.ts";
import { VOTE_FAULTS } from "./votes.ts";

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
