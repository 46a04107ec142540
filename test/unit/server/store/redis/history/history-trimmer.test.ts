import { PARTITION_COUNT } from "#server/session/partition.ts";
import type { ScriptRunner } from "#server/store/redis/connection/script-runner.ts";
import { HistoryTrimmer } from "#server/store/redis/history/history-trimmer.ts";
import { StoreFullError } from "#server/store/store-error.ts";
import { describe, expect, it } from "vitest";

import { CollectedLog } from "../../../../../kit/telemetry/collected-log.ts";
import { ManualClock } from "../../../../../kit/time/manual-clock.ts";

const EMPTY_PARTS = "audit expired denied routine_expired legacy log archive sessions".split(" ");

/** A Redis with one partition and a limit of 1,000 bytes, in which each routine entry takes one. */
function start(sizes: { other: number; routine: number }) {
  const redis = {
    ...sizes,
    attempts: 0,
    /** Runs after each eviction script, like a concurrent writer. */
    afterCut: (): void => undefined,
    /** Eviction waits for this. */
    ready: Promise.resolve(),
  };
  function measure(): string {
    const { other, routine } = redis;
    const parts = {
      ...Object.fromEntries(EMPTY_PARTS.map((name) => [name, { entries: 0, bytes: 0, spare: 0 }])),
      routine: { entries: routine, bytes: routine, spare: routine },
    };
    const memory = { usedBytes: other + routine, limitBytes: 1_000, bufferBytes: 0 };
    return JSON.stringify({ ...memory, clockMs: Date.now(), updates: 0, parts });
  }
  async function run(script: string, { args }: { args: [string, number] }): Promise<unknown> {
    if (script === "measure_memory") return measure();
    await redis.ready;
    const evicted = redis.routine - args[1];
    redis.routine -= evicted;
    redis.afterCut();
    return evicted;
  }
  const runner = {
    run,
    isOpen: (partition: number) => partition === PARTITION_COUNT - 1,
    state: { lastSeenLog: () => ({}) },
    mode: { memoryScope: () => "node" },
    keys: { head: () => "head" },
  } as unknown as ScriptRunner;
  const trimmer = new HistoryTrimmer({ runner, clock: new ManualClock(), log: new CollectedLog() });
  const logIn = trimmer.makingRoom(() => {
    redis.attempts += 1;
    const hasRoom = redis.other + redis.routine <= 850;
    return hasRoom ? Promise.resolve("created") : Promise.reject(new StoreFullError());
  });
  return { redis, trimmer, logIn };
}

describe("a login that Redis has no memory for", () => {
  it("succeeds after a round during which a writer has refilled Redis with history", async () => {
    const { redis, trimmer, logIn } = start({ other: 600, routine: 260 });
    redis.afterCut = () => (redis.routine += 110);
    await trimmer.trim();
    redis.afterCut = () => undefined;

    expect(await logIn()).toBe("created");
  });

  it("succeeds if a writer takes the memory that its first round has freed", async () => {
    const { redis, logIn } = start({ other: 600, routine: 260 });
    redis.afterCut = () => (redis.routine += redis.attempts === 1 ? 110 : 0);

    expect([await logIn(), redis.attempts]).toEqual(["created", 3]);
  });

  it("fails after three retries if eviction stalls", async () => {
    const { redis, logIn } = start({ other: 600, routine: 260 });
    redis.ready = Promise.withResolvers<undefined>().promise;

    await expect(logIn()).rejects.toBeInstanceOf(StoreFullError);
    expect(redis.attempts).toBe(4);
  });

  it("is retried only once if just a trickle of history can be evicted", async () => {
    const { redis, logIn } = start({ other: 900, routine: 5 });
    redis.afterCut = () => (redis.routine += 5);

    await expect(logIn()).rejects.toBeInstanceOf(StoreFullError);
    expect(redis.attempts).toBe(2);
  });
});
