import type { SweepResult } from "#server/store/commands/cleanup.ts";
import { RevocationSweeper } from "#server/store/revocation-sweeper.ts";
import { describe, expect, it } from "vitest";

import { ManualClock } from "../../../kit/time/manual-clock.ts";

const INTERVAL_MS = 1_000;
const STEP_MS = 2;

/** A store whose sweep steps take 2 ms each. The test sets how many each partition needs. */
class FakeStore {
  readonly clock = new ManualClock();
  readonly left = new Map<number, number>();
  readonly notBeforeMs = new Map<number, number>();
  steps = 0;
  polls = 0;
  isUnreachable = false;

  sweeper(intervalMs = INTERVAL_MS): RevocationSweeper {
    return new RevocationSweeper({
      clock: this.clock,
      intervalMs,
      sweep: (partition, pauseMs) => this.#sweep(partition, pauseMs),
    });
  }

  async #sweep(partition: number, pauseMs: number): Promise<SweepResult> {
    await Promise.resolve();
    this.polls += 1;
    if (this.isUnreachable) throw new Error("away");
    const left = this.left.get(partition) ?? 0;
    const waitMs = (this.notBeforeMs.get(partition) ?? 0) - this.clock.monotonicMs();
    if (left === 0) return { swept: 0, nextInMs: undefined };
    if (waitMs > 0) return { swept: 0, nextInMs: waitMs };
    this.steps += 1;
    this.clock.advance(STEP_MS);
    this.left.set(partition, left - 1);
    this.notBeforeMs.set(partition, this.clock.monotonicMs() + pauseMs);
    return { swept: 50, nextInMs: left === 1 ? undefined : pauseMs };
  }

  fill(steps: number): void {
    for (let partition = 0; partition < 16; partition += 1) this.left.set(partition, steps);
  }
}

describe("RevocationSweeper", () => {
  it.each([1, 3])(
    "uses at most a tenth of the store's time with %i instances",
    async (instances) => {
      const store = new FakeStore();
      store.fill(1_000);
      for (let count = 0; count < instances; count += 1) {
        store.sweeper().start();
        // Running in lockstep, each sweeper would count the others' steps as part of its own.
        await store.clock.advanceAsync(STEP_MS * 3);
      }

      await store.clock.advanceAsync(INTERVAL_MS);
      const startedAtMs = store.clock.monotonicMs();
      const { steps } = store;
      await store.clock.advanceAsync(10_000);

      const share = ((store.steps - steps) * STEP_MS) / (store.clock.monotonicMs() - startedAtMs);
      expect(share).toBeLessThanOrEqual(0.105);
      expect(share).toBeGreaterThan(0.05);
    },
  );

  it("starts immediately in a partition with a new cutoff, but still pauses between steps", async () => {
    const store = new FakeStore();
    const sweeper = store.sweeper();
    sweeper.start();
    store.left.set(3, 100);

    sweeper.sweepSoon(3);
    await store.clock.advanceAsync(0);
    expect(store.steps).toBe(1);
    sweeper.sweepSoon(3);
    await store.clock.advanceAsync(STEP_MS * 8);
    expect(store.steps).toBe(1);
  });

  it("finishes another instance's work at its next poll", async () => {
    const store = new FakeStore();
    const dying = store.sweeper();
    dying.start();
    store.fill(2);
    dying.sweepSoon(0);
    await store.clock.advanceAsync(1);
    dying.stop();
    const steps = store.steps;
    const other = store.sweeper();

    other.start();
    await store.clock.advanceAsync(5_000);

    expect(steps).toBe(1);
    expect([...store.left.values()]).toEqual(Array(16).fill(0));
  });

  it("polls again after the store was unreachable", async () => {
    const store = new FakeStore();
    store.fill(1);
    store.isUnreachable = true;
    store.sweeper().start();
    await store.clock.advanceAsync(INTERVAL_MS);
    store.isUnreachable = false;
    await store.clock.advanceAsync(5_000);

    expect([...store.left.values()]).toEqual(Array(16).fill(0));
  });

  it("never runs without an interval, and leaves no timer when it is stopped", async () => {
    const store = new FakeStore();
    store.fill(1);
    const disabledSweeper = store.sweeper(0);
    disabledSweeper.start();
    disabledSweeper.sweepSoon(0);
    await store.clock.advanceAsync(5_000);
    expect(store.polls).toBe(0);

    const sweeper = store.sweeper();
    sweeper.start();
    sweeper.stop();
    sweeper.sweepSoon(0);
    expect(store.clock.timerCount).toBe(0);
  });
});
