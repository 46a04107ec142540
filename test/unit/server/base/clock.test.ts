import { setRealTimer, systemClock } from "#server/base/clock.ts";
import { describe, expect, it, vi } from "vitest";

import {
  bytesPerCancelledTimer,
  isReferencedAfterFakeClear,
} from "../../../kit/time/cancelled-timers.ts";

describe.each([
  ["systemClock", systemClock],
  ["setRealTimer", { setTimer: setRealTimer }],
])("%s", (_name, clock) => {
  it("never passes Node a delay that is negative or NaN", () => {
    const spy = vi.spyOn(globalThis, "setTimeout");

    for (const delayMs of [-5, NaN, 0, 2.5]) clock.setTimer(delayMs, vi.fn()).cancel();

    const delays = spy.mock.calls.map(([, delayMs]) => delayMs);
    spy.mockRestore();
    expect(delays).toEqual([0, 0, 0, 2.5]);
  });

  it("retains nothing for a cancelled timer", async () => {
    expect(await bytesPerCancelledTimer(clock)).toBeLessThan(40);
  });

  it("does not keep the process alive if a fake clearTimeout ignores the timer", () => {
    expect(isReferencedAfterFakeClear(clock)).toBe(false);
  });
});
