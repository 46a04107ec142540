import { beforeAll, expect, it } from "vitest";

import { print } from "../../../kit/process/print.ts";
import { repetitions } from "../../../kit/random/scale.ts";
import { openSharedContext, type SharedContext } from "./context.ts";
import { plant, type Planted } from "./plant.ts";
import { HOUR, MINUTE, programs, visit } from "./program.ts";
import { Run } from "./run.ts";
import { draw, repeat, search } from "./search.ts";
import { PLAIN_OPTIONS, PLAIN_PROGRAM } from "./shrink.ts";
import { allCases, DEFAULT_CASES, sweep } from "./sweep.ts";

const STEPS = Number(process.env["COATCHECK_TEST_STEPS"] ?? repetitions(6_400));
/** The fewest planted values from which a field's own share is reliable. */
const SAMPLE_MIN = 800;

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

// Of these two, only "provider" sets a policy, so only its AAL may outlast the logout.
it.for(["provider", "step-down"] as const)(
  "accepts a logout and a login in one request after the login option %s was removed",
  async (login) => {
    const operations = [
      { do: "logout", keepsData: true },
      { do: "login", user: "ada", keepsData: true },
    ] as const;

    const run = await new Run(shared, {
      ...PLAIN_PROGRAM,
      adapter: "express-session",
      options: { ...PLAIN_OPTIONS, login },
      steps: [{ do: "deploy", options: PLAIN_OPTIONS }, visit({ operations: [...operations] })],
    }).execute();

    expect([...run.oracle.violations]).toEqual([]);
  },
);

it("finds no session that escapes a revocation at any call", { timeout: HOUR }, async () => {
  const { failures, placed } = await sweep(shared, STEPS < 10_000 ? DEFAULT_CASES : allCases());

  report("sweep", { "revocations between calls": placed });
  expect(failures).toEqual([]);
  expect(placed).toBeGreaterThan(0);
});

it("finds at least 95 % of planted differences", { timeout: HOUR }, async () => {
  const planted: Planted[] = [];
  let steps = 0;
  // The seed is fixed, because the share varies too much between small samples.
  for await (const program of draw(programs("express-session", "sequential"), 1)) {
    const run = await new Run(shared, program).execute();
    planted.push(...plant(await repeat(shared, program, run)));
    steps += run.log.length;
    if (steps >= Math.max(STEPS / 50, 80)) break;
  }

  const fields = new Set(planted.map(({ field }) => field));
  for (const name of ["all fields", ...fields]) {
    const some = planted.filter(({ field }) => name === "all fields" || field === name);
    const found = some.filter(({ missedBy }) => missedBy === undefined).length;
    const counts: Record<string, number> = { planted: some.length, found };
    for (const { missedBy } of name === "all fields" ? [] : some)
      if (missedBy !== undefined) counts[missedBy] = (counts[missedBy] ?? 0) + 1;
    report(`planted in ${name}`, counts);
    // A rule for a stored value cannot say which value the next request must find.
    const least = name.startsWith("stored ") ? 0.9 : 0.95;
    if (some.length < SAMPLE_MIN && !["all fields", "body"].includes(name)) continue;
    expect.soft(found / some.length, name).toBeGreaterThanOrEqual(least);
  }
});
