import * as fc from "fast-check";
import { describe, expect, inject, it } from "vitest";

import { repetitions } from "../../kit/random/scale.ts";
import { SEED } from "../../kit/random/seed.ts";
import { createRedisHarness } from "../../kit/redis/harness.ts";
import { createMemoryHarness } from "../../kit/store/memory-harness.ts";
import type { StoreHarness } from "../../kit/store/store-harness.ts";
import { SequenceRun, SessionNames } from "./sequences/sequence-run.ts";
import { sequenceOf, type Step } from "./sequences/step.ts";
import { PARTITION, START_MS } from "./world.ts";

// The contract cases cover situations that were anticipated. Random sequences of operations find
// other differences between the two stores. `npm run suite -- stores` runs 100,000 steps.

const STEPS_PER_SEQUENCE = 60;

/**
 * Disables the replay of lost revocations, so that a simulated failover loses only log events and
 * leaves session records unchanged.
 */
const NO_REPLAY = { rememberForMs: 0 };

async function opened(harness: StoreHarness): Promise<StoreHarness> {
  await harness.store.log.pull(PARTITION, undefined, 1);
  await harness.setNow(PARTITION, START_MS);
  return harness;
}

/** Runs the same steps on both stores, and fails at the first result that differs. */
async function runOnBoth(steps: readonly Step[]): Promise<number> {
  const names = new SessionNames();
  const memory = await opened(await createMemoryHarness());
  const redis = await opened(await createRedisHarness(inject("redisUrl"), NO_REPLAY));
  try {
    const [inMemory, inRedis] = [new SequenceRun(memory, names), new SequenceRun(redis, names)];
    for (const [index, step] of steps.entries()) {
      const [expected, found] = await Promise.all([inMemory.run(step), inRedis.run(step)]);
      expect(found, `step ${index}, ${step.kind}: Redis differs from memory`).toEqual(expected);
    }
    return steps.length;
  } finally {
    await Promise.all([memory.close(), redis.close()]);
  }
}

describe("the memory store and the Redis store", () => {
  it(
    "both stores return identical results for random sequences of operations",
    { timeout: 3_600_000 },
    async () => {
      const wanted = Number(process.env["COATCHECK_TEST_STEPS"] ?? repetitions(8_000));
      const property = fc.property(sequenceOf(STEPS_PER_SEQUENCE), async (steps) => {
        stepCount += await runOnBoth(steps);
      });
      let stepCount = 0;

      // Sequences vary in length, so keep generating them until enough steps have run.
      while (stepCount < wanted) {
        const numRuns = Math.ceil((wanted - stepCount) / STEPS_PER_SEQUENCE);
        await fc.assert(property, { seed: SEED + stepCount, numRuns, endOnFailure: true });
      }

      process.stdout.write(`both stores returned identical results for ${stepCount} operations\n`);
    },
  );
});
