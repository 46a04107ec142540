import { setImmediate } from "node:timers/promises";

import { describe, expect, it, vi } from "vitest";

import { onWait } from "../../../bench/load/chain/on-wait.ts";
import { cpuFigures, relativeLatency } from "../../../bench/load/chain/rounds.ts";
import type { Chain } from "../../../bench/load/chain/start.ts";
import type { Click } from "../../../bench/load/chain/users.ts";
import type { Figure } from "../../../bench/runner/scenario.ts";
import { cost } from "../../../bench/runner/statistics.ts";

describe("onWait", () => {
  it("ignores work that needs only microtasks", async () => {
    const listener = vi.fn();
    async function work(): Promise<void> {
      for (let step = 0; step < 100; step += 1) await Promise.resolve();
    }

    await onWait(work(), listener);
    await setImmediate();

    expect(listener).not.toHaveBeenCalled();
  });

  it("reports work that waits for the event loop", async () => {
    const listener = vi.fn();

    expect(await onWait(setImmediate("result"), listener)).toBe("result");
    expect(listener).toHaveBeenCalledOnce();
  });
});

describe("the relative latency of chains", () => {
  function relativeTo(theirs: readonly number[]): Figure {
    const figures = [
      cost("coatcheck: added latency, p50", "ms", [1, 3]),
      cost("redis: added latency, p50", "ms", theirs),
    ];
    return relativeLatency(figures, "redis", { atMost: 0.5 });
  }

  it("is a ratio within each round", () => {
    expect(relativeTo([4, 6])).toMatchObject({ samples: [0.25, 0.5], target: { atMost: 0.5 } });
  });

  it("has no target if noise makes a ratio negative", () => {
    expect(relativeTo([4, -6]).target).toEqual({});
  });
});

describe("the CPU figures of chains", () => {
  it("report the idle CPU separately, and subtract it from a click's", () => {
    const chains = [{ variant: "none" }, { variant: "redis" }] as Chain[];
    function times(none: number, services: number, redis: number): Record<string, number> {
      return {
        "none: CPU of services": none,
        "redis: CPU of services": services,
        "redis: CPU of Redis": redis,
      };
    }
    const clicks = Array.from({ length: 200 }, () => ({}) as Click);
    const round = { clicks, seconds: 10, cpuUs: times(100_000, 150_000, 50_000) };

    const figures = cpuFigures(chains, [round], times(0, 1_000, 3_000));

    expect(Object.fromEntries(figures.map(({ name, samples }) => [name, samples]))).toMatchObject({
      "redis: CPU of Redis": [200],
      "redis: added CPU of services": [400],
      "redis: added CPU": [600],
      "redis: idle CPU": [4],
    });
  });
});
