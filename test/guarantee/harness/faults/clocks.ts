import { setTimeout as sleep } from "node:timers/promises";

import type { Redis } from "ioredis";

import { pick } from "../../../kit/random/seeded-random.ts";
import { WallClock } from "../../../kit/time/wall-clock.ts";
import type { SystemUnderTest } from "../deployment/deployment.ts";
import type { Fault } from "./fault.ts";

const HOUR_S = 3_600;
/** The time within which a process sees a clock step. */
export const STEP_DELAY_MS = 2_000;
const LASTS_MS = 2 * STEP_DELAY_MS;

function skipReason(): string | undefined {
  return WallClock.canStep ? undefined : "libfaketime is not installed";
}

/** Clocks to step together, and a way to read the time that their process sees. */
interface ClockTarget {
  readonly name: string;
  readonly clocks: readonly WallClock[];
  readonly wallMs: () => Promise<number | undefined> | number | undefined;
}

const TARGETS: readonly (readonly [
  string,
  (system: SystemUnderTest, random: () => number) => ClockTarget,
])[] = [
  [
    "Redis",
    ({ redis, redisClocks }) => ({
      name: "Redis",
      clocks: redisClocks,
      wallMs: async () => await readTime(redis.admin),
    }),
  ],
  [
    "an authority",
    ({ authorities }, random) => {
      const authority = pick(random, authorities);
      const { name, clock } = authority;
      return { name, clocks: [clock], wallMs: async () => await authority.wallMs() };
    },
  ],
  [
    "a service",
    ({ services }, random) => {
      const service = pick(random, services);
      const { name, clock } = service;
      return { name, clocks: [clock], wallMs: () => service.wallMs };
    },
  ],
];

async function readTime(redis: Redis): Promise<number> {
  const [seconds] = await redis.time();
  return Number(seconds) * 1_000;
}

/** True if a clock is off by more than half of `seconds`, in the same direction. */
function isOff(wallMs: number | undefined, seconds: number): boolean {
  return wallMs !== undefined && (wallMs - Date.now()) / 1_000 / seconds > 0.5;
}

/** A primary is killed, and the replica that takes over has a clock that is an hour behind. */
const FAILOVER_TO_SLOW_CLOCK: Fault = {
  name: "a failover to a replica whose clock is behind",
  rows: "J-23",
  loses: "unreplicated",
  stepsRedisClock: true,
  skipReason,
  begin: async ({ redis, redisClocks }) => {
    const { primary } = redis;
    const hits = [{ name: "the Redis primary", pid: primary.pid }];
    for (const clock of redisClocks) if (clock.env !== primary.env) clock.step(-HOUR_S);
    await sleep(STEP_DELAY_MS);
    await redis.failOver(() => Promise.resolve());
    redis.redirectEndpoint();
    return {
      hits,
      hasHit: async () => isOff(await readTime(redis.admin), -HOUR_S),
      end: async () => {
        for (const clock of redisClocks) clock.step(0);
        await redis.restartOldPrimary();
      },
    };
  },
};

/** Wall clocks that are stepped by an hour while their process runs. */
const CLOCK_STEPS = TARGETS.flatMap(([owner, clocksOf]) =>
  [-HOUR_S, HOUR_S].map((seconds): Fault => ({
    name: `the clock of ${owner} an hour ${seconds < 0 ? "behind" : "ahead"}`,
    rows: "F-24, J-22",
    lastsMs: LASTS_MS,
    expires: owner === "Redis" && seconds > 0,
    stepsRedisClock: owner === "Redis",
    skipReason,
    begin: (system, random) => {
      const { name, clocks, wallMs } = clocksOf(system, random);
      for (const clock of clocks) clock.step(seconds);
      return {
        hits: [{ name }],
        hasHit: async () => isOff(await wallMs(), seconds),
        end: () => {
          for (const clock of clocks) clock.step(0);
        },
      };
    },
  })),
);

export const CLOCK_FAULTS: readonly Fault[] = [...CLOCK_STEPS, FAILOVER_TO_SLOW_CLOCK];
