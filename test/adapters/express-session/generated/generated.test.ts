import { beforeAll, expect, it } from "vitest";

import { print } from "../../../kit/process/print.js";
import { repetitions } from "../../../kit/random/scale.js";
import { openSharedContext, type SharedContext } from "./context.js";
import { plant } from "./plant.js";
import { HOUR, MINUTE, programs } from "./program.js";
import { Run } from "./run.js";
import { draw, repeat, search } from "./search.js";

const STEPS = Number(process.env["COATCHECK_TEST_STEPS"] ?? repetitions(6_400));

let shared: SharedContext;

beforeAll(async () => {
  shared = await openSharedContext();
  return shared.close;
}, 5 * MINUTE);

function report(title: string, counts: Record<string, number>): void {
  if (process.env["COATCHECK_TEST_STEPS"] === undefined) return;
  const lines = Object.entries(counts).map(([name, count]) => `  ${count} ${name}`);
  print([`${title}:`, ...lines].join("\n"));
}

it.for([
  ["express-session", "sequential", 0.3],
  ["express-session", "overlapping", 0.46],
  ["express", "overlapping", 0.08],
  ["fastify", "overlapping", 0.08],
  ["fetch", "overlapping", 0.08],
] as const)(
  "finds no fault of the %s adapter in %s programs",
  { timeout: HOUR },
  async ([adapter, schedule, share]) => {
    const limits = { steps: STEPS * share, compares: schedule === "sequential" };
    const { failures, counts } = await search(shared, programs(adapter, schedule), limits);

    report(`${adapter}, ${schedule}`, counts);
    expect(failures).toEqual([]);
  },
);

it("finds at least 95 % of planted differences", { timeout: HOUR }, async () => {
  const planted: { field: string; isFound: boolean }[] = [];
  let steps = 0;
  // The seed is fixed, because the share varies too much between small samples.
  for (const program of draw(programs("express-session", "sequential"), 1)) {
    const run = await new Run(shared, program).execute();
    planted.push(...plant(await repeat(shared, program, run)));
    steps += run.log.length;
    if (steps >= Math.max(STEPS / 50, 80)) break;
  }
  function shareOf(some: typeof planted): number {
    return some.filter(({ isFound }) => isFound).length / some.length;
  }

  const counts: Record<string, number> = {};
  for (const { field, isFound } of planted) {
    for (const name of ["planted", ...(isFound ? [] : ["missed", `missed in ${field}`])])
      counts[name] = (counts[name] ?? 0) + 1;
  }
  const bodies = planted.filter(({ field }) => field === "body");
  report("planted differences", { requests: bodies.length, ...counts });
  expect(shareOf(planted)).toBeGreaterThanOrEqual(0.95);
  expect(shareOf(bodies)).toBeGreaterThanOrEqual(0.95);
});
