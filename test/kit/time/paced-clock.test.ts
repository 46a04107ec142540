import { setTimeout as sleep } from "node:timers/promises";

import { describe, expect, it } from "vitest";

import { deployment } from "../deployment/vitest.ts";
import { PacedClock } from "./paced-clock.ts";

describe("PacedClock", () => {
  it("runs its timers by itself, and does not count a stall of the process", async () => {
    const clock = deployment.use(new PacedClock());
    const startMs = clock.monotonicMs();

    Atomics.wait(new Int32Array(new SharedArrayBuffer(4)), 0, 0, 50);
    await new Promise<void>((resolve) => clock.setTimer(1, resolve));

    expect(clock.monotonicMs() - startMs).toBe(5);
  });

  it("stands still while it is paused, and after it is closed", async () => {
    const [paused, closed] = [deployment.use(new PacedClock(0)), new PacedClock(0)];

    paused.isPaused = true;
    closed.close();
    await sleep(20);

    expect([paused.wallMs(), closed.wallMs()]).toEqual([0, 0]);
  });
});
