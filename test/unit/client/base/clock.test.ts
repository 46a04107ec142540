import { type Clock, realClock, systemClock } from "#client/base/clock.ts";
import { resolveOptions } from "#client/options/client-options.ts";
import { describe, expect, it, vi } from "vitest";

import {
  bytesPerCancelledTimer,
  isReferencedAfterFakeClear,
} from "../../../kit/time/cancelled-timers.ts";

describe("the clock option", () => {
  it("never receives a delay that is negative or NaN", () => {
    const setTimer = vi.fn<Clock["setTimer"]>(() => ({ cancel: vi.fn() }));
    const { clock } = resolveOptions({
      target: "127.0.0.1:7443",
      credentials: "plaintext",
      tenantId: "shop",
      clientName: "web",
      clock: { ...systemClock, setTimer },
    });

    for (const delayMs of [-5, NaN, 0, 2.5]) clock.setTimer(delayMs, vi.fn());

    expect(setTimer.mock.calls.map(([delayMs]) => delayMs)).toEqual([0, 0, 0, 2.5]);
  });
});

describe.each([
  ["systemClock", systemClock],
  ["realClock", realClock],
])("%s", (_name, clock) => {
  it("retains nothing for a cancelled timer", async () => {
    expect(await bytesPerCancelledTimer(clock)).toBeLessThan(40);
  });

  it("does not keep the process alive if a fake clearTimeout ignores the timer", () => {
    expect(isReferencedAfterFakeClear(clock)).toBe(false);
  });
});
