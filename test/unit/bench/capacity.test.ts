import { describe, expect, it } from "vitest";

import {
  type Constants,
  readConstants,
  SYMBOLS,
} from "../../../bench/runner/manual/capacity/constants.ts";
import {
  missesPerSession,
  redisBytes,
  sizeDeployment,
} from "../../../bench/runner/manual/capacity/formulas.ts";
import { simulate, type Fleet } from "../../../bench/runner/manual/capacity/simulate.ts";
import { crossing, fitSlope, median } from "../../../bench/runner/statistics.ts";
import { seededRandom } from "../../kit/random/seeded-random.ts";

describe("the simulated fan-out", () => {
  const costs = { singleWatcher: { p50: 3, p99: 3 }, message: 1, receive: 2, sync: 1, pulls: 0 };
  const idleFleet: Fleet = {
    services: 100,
    instances: 1,
    revocationsPerSecond: 0.1,
    syncsPerSecond: 0,
    isOneProcess: false,
  };

  it.each([
    ["a single service sees the measured delay", { services: 1 }, 3],
    ["an instance writes to its services in sequence", {}, 102],
    ["instances write in parallel", { instances: 4 }, 27],
    ["services in one process read in sequence", { isOneProcess: true }, 201],
    ["revocations share messages", { revocationsPerSecond: 1_000 }, 102],
    ["Syncs slow down delivery", { revocationsPerSecond: 5, syncsPerSecond: 500 }, 202],
  ])("agrees with arithmetic: %s", (_title, fleet, ms) => {
    expect(median(simulate({ ...idleFleet, ...fleet }, costs) ?? []) / ms).toBeCloseTo(1, 1);
  });

  it("returns undefined if Syncs use all of the CPU", () => {
    expect(
      simulate({ ...idleFleet, syncsPerSecond: 500 }, { ...costs, pulls: 0.5 }),
    ).toBeUndefined();
  });
});

describe("the capacity page", () => {
  it("computes sizes with the documented formulas", () => {
    const hundreds = Object.fromEntries(Object.keys(SYMBOLS).map((name) => [name, 100]));
    const constants = { ...hundreds, pulls: 0.5, redisPulls: 0.25 } as Constants;

    // Of 19,000 cache hits per second, 8 in 60 are touches.
    const touchCores = (19_000 * (8 / 60) * 100) / 1e6;

    expect(
      sizeDeployment(constants, { sessions: 3_600_000, services: 1_000, processes: 1 }),
    ).toEqual({
      calls: 2_450,
      syncs: 1_000,
      cores: expect.closeTo(0.745 + touchCores, 9) as number,
      instances: 5,
      redisCores: expect.closeTo(1.475 + touchCores, 9) as number,
    });
    expect(redisBytes(constants, 3_600)).toEqual({
      live: 360e3,
      temporary: 120e3,
      maxmemory: 480e3 / 0.7,
    });
  });

  it.each([
    [1, 3],
    [3, 0],
    [30, 0],
    [10, 3],
  ])("predicts the misses of %i simulated caches with %i changes", (processes, changes) => {
    const random = seededRandom(1);
    const sessions = 10_000;
    let misses = 0;
    for (let session = 0; session < sessions; session += 1) {
      let caches = new Set<number>();
      for (let request = 1; request <= 20; request += 1) {
        const chosen = Math.floor(random() * processes);
        if (!caches.has(chosen)) misses += 1;
        caches.add(chosen);
        if (request % (20 / (changes + 1)) === 0) caches = new Set([chosen]);
      }
    }

    expect(missesPerSession(processes, changes)).toBeCloseTo(misses / sessions, 1);
  });

  it("names the benchmark to run if its results are missing", () => {
    expect(() => readConstants({})).toThrow("npm run bench -- ghz/calls");
  });
});

describe("the slope fitted to the readings of a soak test", () => {
  it("equals the rate of a steady leak", () => {
    const points = Array.from({ length: 40 }, (_none, x) => ({ x, y: 100 + 2 * x }));

    expect(fitSlope(points)).toEqual({ slope: 2, upper: 2 });
  });

  it("has a higher upper bound if the readings are noisy", () => {
    const { slope, upper } = fitSlope([1, -1, -1, 1, 1, -1, -1, 1].map((y, x) => ({ x, y })));

    expect(slope).toBe(0);
    expect(upper).toBeCloseTo(0.346, 3);
  });
});

it.each([
  [1, 5],
  [3, 55],
  [0.2, 0],
  [9, NaN],
])("a line through measured points first reaches %d at %d", (y, x) => {
  const points = [
    { x: 0, y: 0.5 },
    { x: 10, y: 1.5 },
    { x: 100, y: 4.5 },
  ];

  expect(crossing(points, y)).toBe(x);
});
