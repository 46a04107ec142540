// Tests which faults the harness injects, and its report of them.

import { describe, expect, it } from "vitest";

import type { Fault } from "../../guarantee/harness/faults/fault.ts";
import { faultFamilies, filterFaults } from "../../guarantee/harness/faults/faults.ts";
import { formatReach } from "../../guarantee/harness/report.ts";
import {
  type Plan,
  scheduleFaults,
  scheduleKeepingCaches,
} from "../../guarantee/harness/schedule.ts";
import { SEED } from "../../kit/random/seed.ts";

const FAMILIES = faultFamilies(SEED);
const KINDS = FAMILIES.flatMap(({ faults }) => faults);

/** Returns the faults of a 60 s run in which each fault takes `faultMs`. */
function injected(faultMs: number, plan: Partial<Plan> = {}): Fault[] {
  const faults: Fault[] = [];
  const full = { families: FAMILIES, seed: SEED, seconds: 60, ...plan };
  for (const fault of scheduleFaults(full, () => faults.length * faultMs)) faults.push(fault);
  return faults;
}

function sortedNames(named: readonly { readonly name: string }[]): string[] {
  return named.map(({ name }) => name).sort();
}

describe("the schedule of faults", () => {
  it("reaches every family and then stops, if the first fault has used up the time", () => {
    const faults = injected(600_000);
    const reached = filterFaults(FAMILIES, (fault) => faults.includes(fault));

    expect(sortedNames(reached)).toEqual(sortedNames(FAMILIES));
    expect(faults).toHaveLength(FAMILIES.length);
  });

  it("starts no further fault when the time is up", () => {
    expect(injected(4_000)).toHaveLength(15);
  });

  it.each([0, 10, Infinity])(
    "postpones its faults while %d faults must keep the caches",
    (count) => {
      const plan = { families: FAMILIES, seed: SEED, seconds: 60 };
      const faults: Fault[] = [];
      const schedule = scheduleKeepingCaches(
        plan,
        () => faults.length * 2_000,
        () => faults.length < count,
      );
      for (const fault of schedule) faults.push(fault);
      const inserted = faults.splice(0, Math.min(count, 30));

      expect(inserted.filter(({ loses }) => loses !== undefined)).toEqual([]);
      expect(faults).toEqual(injected(2_000).slice(0, Math.max(30 - count, FAMILIES.length)));
    },
  );

  it("has each kind once before any repeats", () => {
    const faults = injected(1_000, { seconds: 2 * KINDS.length });

    expect(sortedNames(faults.slice(0, KINDS.length))).toEqual(sortedNames(KINDS));
    expect(sortedNames(faults.slice(KINDS.length))).toEqual(sortedNames(KINDS));
  });

  it("has each kind exactly once if there is no time limit", () => {
    const faults = injected(600_000, { seconds: undefined });

    expect(sortedNames(faults)).toEqual([...new Set(sortedNames(KINDS))]);
  });

  it("takes its order from the seed, and not from the machine's speed", () => {
    expect(injected(1_000).slice(0, 15)).toEqual(injected(4_000));
    expect(injected(4_000, { seed: SEED + 1 })).not.toEqual(injected(4_000));
  });

  it("does not wait for a family that has no selected fault", () => {
    const families = filterFaults(FAMILIES, ({ name }) => name === "Redis slow");

    expect(sortedNames(injected(600_000, { families }))).toEqual(["Redis slow"]);
  });
});

describe("the report of a run", () => {
  const names = ["Redis slow", "Redis frozen", "a service frozen"];
  const families = filterFaults(FAMILIES, ({ name }) => names.includes(name));
  const faults = injected(1_000, { families });

  it("counts each kind and family once", () => {
    const episodes = faults.map((fault) => ({ fault, hasHit: true }));

    expect(formatReach(families, episodes)).toBe(
      "Reached 3 of 3 kinds of faults, in 2 of 2 families",
    );
  });

  it("does not count a fault without effect, and names a family that was not reached", () => {
    const episodes = faults.map((fault) => ({ fault, hasHit: fault.name === "Redis slow" }));

    expect(formatReach(families, episodes).split("\n")).toEqual([
      "Reached 1 of 3 kinds of faults, in 1 of 2 families",
      "NOT TESTED: faults of the families processes",
    ]);
  });
});
