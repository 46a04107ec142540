import fc from "fast-check";
import { describe, expect, inject, it } from "vitest";

import { createRedisHarness } from "../../fixtures/redis-harness.js";
import { SEED } from "../../fixtures/seed.js";
import type { StoreHarness } from "../../fixtures/store-harness.js";
import { createMemoryHarness } from "../support/memory-harness.js";
import { SequenceRun, SessionNames } from "./sequences/sequence-run.js";
import { sequenceOf, type Step } from "./sequences/step.js";
import { PARTITION, START_MS } from "./world.js";

// Cases say what both stores do where somebody thought of it. Random sequences find where they
// differ. `npm run test:stores` takes 100,000 steps, `npm test` a slice of them.

const STEPS_PER_SEQUENCE = 60;

/** A fork loses events alone, and the records keep what they say: nothing is said again. */
const NO_MEMORY = { rememberForMs: 0 };

async function opened(harness: StoreHarness): Promise<StoreHarness> {
  await harness.store.log.pull(PARTITION, undefined, 1);
  await harness.setNow(PARTITION, START_MS);
  return harness;
}

/** Takes the same steps in both stores, and fails at the first answer that differs. */
async function takeBoth(steps: readonly Step[]): Promise<number> {
  const names = new SessionNames();
  const memory = await opened(await createMemoryHarness());
  const redis = await opened(await createRedisHarness(inject("redisUrl"), NO_MEMORY));
  try {
    const [inMemory, inRedis] = [new SequenceRun(memory, names), new SequenceRun(redis, names)];
    for (const [index, step] of steps.entries()) {
      const [expected, found] = await Promise.all([inMemory.take(step), inRedis.take(step)]);
      expect(found, `step ${index}, ${step.kind}: Redis differs from memory`).toEqual(expected);
    }
    return steps.length;
  } finally {
    await Promise.all([memory.close(), redis.close()]);
  }
}

describe("both stores", () => {
  it("give the same answers to any sequence of operations", { timeout: 3_600_000 }, async () => {
    const wanted = inject("storeSteps");
    const property = fc.asyncProperty(sequenceOf(STEPS_PER_SEQUENCE), async (steps) => {
      taken += await takeBoth(steps);
    });
    let taken = 0;

    // Sequences are of any length, so their number is known at the end alone.
    while (taken < wanted) {
      const numRuns = Math.ceil((wanted - taken) / STEPS_PER_SEQUENCE);
      await fc.assert(property, { seed: SEED + taken, numRuns, endOnFailure: true });
    }

    process.stdout.write(`both stores gave the same answers to ${taken} operations\n`);
  });
});
