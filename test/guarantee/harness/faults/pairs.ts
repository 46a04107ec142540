import { pick, shuffled } from "../../../kit/random/seeded-random.ts";
import { L_MS, type SystemUnderTest } from "../deployment/deployment.ts";
import type { Fault } from "./fault.ts";
import { NETWORK_FAULTS } from "./network.ts";
import { PROCESS_FAULTS } from "./processes.ts";
import { REDIS_FAULTS } from "./redis.ts";

/** The name prefix that selects pairs on the command line. */
export const PAIR_PREFIX = "two at once";
const PAIRS = 6;

/**
 * A pair takes one fault from each list. Redis faults that also disturb an instance are excluded.
 */
const NON_REDIS_FAULTS: readonly Fault[] = [...PROCESS_FAULTS, ...NETWORK_FAULTS];
const PAIRABLE_REDIS_FAULTS: readonly Fault[] = REDIS_FAULTS.filter(
  ({ name }) => !/one authority still asks|log trimmed/.test(name),
);

export function choosePairs(random: () => number): Fault[] {
  return shuffled(random, NON_REDIS_FAULTS)
    .slice(0, PAIRS)
    .map((first) => pair(first, pick(random, PAIRABLE_REDIS_FAULTS)));
}

/** Begins two faults in order, and ends them in reverse order. */
function pair(first: Fault, second: Fault): Fault {
  const { loses } = second;
  return {
    name: `${PAIR_PREFIX}: ${first.name}, ${second.name}`,
    rows: `${first.rows}, ${second.rows}`,
    lastsMs: Math.max(...[first, second].map(({ lastsMs = 2 * L_MS }) => lastsMs)),
    ...(loses === undefined ? {} : { loses }),
    begin: async (system: SystemUnderTest, random) => {
      const one = await first.begin(system, random);
      const other = await second.begin(system, random);
      return {
        hits: [...one.hits, ...other.hits],
        // One fault may stop all the traffic that the other would disturb.
        hasHit: async () => (await one.hasHit()) || (await other.hasHit()),
        end: async () => {
          await other.end();
          await one.end();
        },
      };
    },
  };
}
