import { pick } from "../../../kit/random/seeded-random.js";
import { L_MS, type Site } from "../deployment/deployment.js";
import type { Fault } from "./fault.js";
import { NETWORK_FAULTS } from "./network.js";
import { PROCESS_FAULTS } from "./processes.js";
import { REDIS_FAULTS } from "./redis.js";

/** The beginning of their names, by which they are asked for. */
export const PAIRED = "two at once";
const PAIRS = 6;

/** Faults that can happen beside each other: those of Redis that leave the authorities alone. */
const AROUND: readonly Fault[] = [...PROCESS_FAULTS, ...NETWORK_FAULTS];
const OF_REDIS: readonly Fault[] = REDIS_FAULTS.filter(
  ({ name }) => !/one authority still asks|log trimmed/.test(name),
);

/** Chooses faults to happen two at a time, a few for each run. */
export function choosePairs(random: () => number): Fault[] {
  return Array.from({ length: PAIRS }, () => pair(pick(random, AROUND), pick(random, OF_REDIS)));
}

/** Has two faults begin one after the other, and end the other way round. */
function pair(first: Fault, second: Fault): Fault {
  const { loses } = second;
  return {
    name: `${PAIRED}: ${first.name}, ${second.name}`,
    rows: `${first.rows}, ${second.rows}`,
    lastsMs: Math.max(...[first, second].map(({ lastsMs = 2 * L_MS }) => lastsMs)),
    ...(loses === undefined ? {} : { loses }),
    begin: async (site: Site, random) => {
      const one = await first.begin(site, random);
      const other = await second.begin(site, random);
      return {
        hits: [...one.hits, ...other.hits],
        // Nothing may be left for the one to hinder where the other has stopped all.
        hasHit: async () => (await one.hasHit()) || (await other.hasHit()),
        end: async () => {
          await other.end();
          await one.end();
        },
      };
    },
  };
}
