import type { SweepResult } from "#server/store/commands/cleanup.js";
import { RevocationSweeper } from "#server/store/revocation-sweeper.js";
import { describe, expect, it } from "vitest";

import { ManualClock } from "../../../kit/time/manual-clock.js";

const INTERVAL_MS = 1_000;
const STEP_MS = 2;

/** A store whose steps take 2 ms each, with as many left in each partition as a test says. */
class FakeStore {
  readonly clock = new ManualClock();
  readonly left = new Map<number, number>();
  readonly notBeforeMs = new Map<number, number>();
  steps = 0;
  looks = 0;
  isAway = false;

  settler(intervalMs = INTERVAL_MS): RevocationSweeper {
    return new RevocationSweeper({
      clock: this.clock,
      intervalMs,
      settle: (partition, pauseMs) => this.#settle(partition, pauseMs),
    });
  }

  async #settle(partition: number, pauseMs: number): Promise<SweepResult> {
    await Promise.resolve();
    this.looks += 1;
    if (this.isAway) throw new Error("away");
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

describe("the settler", () => {
  it.each([1, 3])("of %i replicas together uses at most a tenth of the time", async (replicas) => {
    const store = new FakeStore();
    store.fill(1_000);
    for (let count = 0; count < replicas; count += 1) {
      store.settler().start();
      // In step, each would take the others' steps for a part of its own.
      await store.clock.advanceAsync(STEP_MS * 3);
    }

    await store.clock.advanceAsync(INTERVAL_MS);
    const startedAtMs = store.clock.monotonicMs();
    const { steps } = store;
    await store.clock.advanceAsync(10_000);

    const share = ((store.steps - steps) * STEP_MS) / (store.clock.monotonicMs() - startedAtMs);
    expect(share).toBeLessThanOrEqual(0.105);
    expect(share).toBeGreaterThan(0.05);
  });

  it("goes on at once in a partition that has a cutoff, and rests between steps all the same", async () => {
    const store = new FakeStore();
    const settler = store.settler();
    settler.start();
    store.left.set(3, 100);

    settler.hurry(3);
    await store.clock.advanceAsync(0);
    expect(store.steps).toBe(1);
    settler.hurry(3);
    await store.clock.advanceAsync(STEP_MS * 8);
    expect(store.steps).toBe(1);
  });

  it("finds what another replica left at its next look", async () => {
    const store = new FakeStore();
    const dying = store.settler();
    dying.start();
    store.fill(2);
    dying.hurry(0);
    await store.clock.advanceAsync(1);
    dying.stop();
    const steps = store.steps;
    const other = store.settler();

    other.start();
    await store.clock.advanceAsync(5_000);

    expect(steps).toBe(1);
    expect([...store.left.values()]).toEqual(Array(16).fill(0));
  });

  it("looks again after the store was away", async () => {
    const store = new FakeStore();
    store.fill(1);
    store.isAway = true;
    store.settler().start();
    await store.clock.advanceAsync(INTERVAL_MS);
    store.isAway = false;
    await store.clock.advanceAsync(5_000);

    expect([...store.left.values()]).toEqual(Array(16).fill(0));
  });

  it("never runs without an interval, and leaves no timer when it is stopped", async () => {
    const store = new FakeStore();
    store.fill(1);
    const off = store.settler(0);
    off.start();
    off.hurry(0);
    await store.clock.advanceAsync(5_000);
    expect(store.looks).toBe(0);

    const settler = store.settler();
    settler.start();
    settler.stop();
    settler.hurry(0);
    expect(store.clock.timerCount).toBe(0);
  });
});
