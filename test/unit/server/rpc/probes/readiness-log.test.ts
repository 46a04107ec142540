import { Health } from "#server/rpc/probes/health.js";
import { beforeEach, describe, expect, it } from "vitest";

import { ManualClock } from "../../../../../fixtures/manual-clock.js";
import { CollectedLog } from "../../../../support/collected-log.js";

describe("readiness in the log", () => {
  let clock: ManualClock;
  let log: CollectedLog;
  let agesMs: readonly number[];
  let health: Health;

  beforeEach(() => {
    clock = new ManualClock();
    log = new CollectedLog();
    agesMs = [0, 0];
    health = new Health({
      clock,
      log,
      unservedMs: () => agesMs,
      readyWithinMs: 1_000,
      intervalMs: 250,
    });
  });

  function told(): readonly string[] {
    return log.entries.map(({ level, message }) => `${level} ${message.split(":")[0] ?? ""}`);
  }

  it("is not told before the first look of a replica that starts", () => {
    expect(told()).toEqual([]);
    expect(health.isReady).toBe(true);
  });

  it("is told once for each change, with the partitions that are late and for how long", () => {
    health.start();
    clock.advance(2_000);
    agesMs = [0, 1_000];
    clock.advance(21_000);
    agesMs = [0, 999];
    clock.advance(250);

    expect(told()).toEqual(["info ready", "warn not ready, health says NOT_SERVING", "info ready"]);
    expect(log.entries[1]?.fields).toEqual({ partitions: 1, forMs: 0 });
    expect(log.entries[2]?.fields).toEqual({ afterMs: 21_000 });
  });

  it("says nothing of a drain, which has a line of its own", () => {
    health.start();
    health.drain();

    expect(told()).toEqual(["info ready"]);
  });

  it("tells nothing late once the drain has begun", () => {
    health.start();
    for (let change = 0; change < 5; change += 1) {
      agesMs = change % 2 === 0 ? [1_000] : [0];
      clock.advance(250);
    }
    expect(log.entries).toHaveLength(5);

    health.drain();
    clock.advance(60_000);

    expect(log.entries).toHaveLength(5);
  });
});
