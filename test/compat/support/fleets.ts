// Selects the releases that run beside the current build, or write data for it. test/suites.ts runs
// each file that imports this module in both parts, so register all of its tests through these functions.

import { isSince, RELEASES } from "./releases.js";

export const FLEET_SELECTION = process.env["COATCHECK_TEST_FLEETS"];

if (FLEET_SELECTION !== undefined && !["ends", "middle"].includes(FLEET_SELECTION)) {
  throw new Error(`COATCHECK_TEST_FLEETS must be ends, middle or unset, not "${FLEET_SELECTION}"`);
}

/** `.ci/run` runs the part `ends`, and `.ci/run integration` the part `middle`. */
export function runsPart(part: "ends" | "middle"): boolean {
  return FLEET_SELECTION === undefined || FLEET_SELECTION === part;
}

/** The releases whose mixed fleets and stored data this run covers. */
export const FLEETS = RELEASES.filter((_, index) =>
  runsPart(index === 0 || index === RELEASES.length - 1 ? "ends" : "middle"),
);

export function fleetsSince(first: string): typeof FLEETS {
  return FLEETS.filter(({ name }) => isSince(name, first));
}

export function fleetsBefore(next: string): typeof FLEETS {
  return FLEETS.filter(({ name }) => !isSince(name, next));
}

/** This release alone, or none if the run does not cover it. */
export function fleetOf(release: string): typeof FLEETS {
  return fleetsSince(release).filter(({ name }) => name === release);
}
