import { HealthService } from "#server/rpc/health/health-service.ts";
import { beforeEach, describe, expect, it } from "vitest";

import { CollectedLog } from "../../../../kit/telemetry/collected-log.ts";
import { ManualClock } from "../../../../kit/time/manual-clock.ts";

const READY = "info ready: health checks now return SERVING";

describe("readiness logging", () => {
  let clock: ManualClock;
  let log: CollectedLog;
  let agesMs: readonly number[];
  let health: HealthService;

  beforeEach(() => {
    clock = new ManualClock();
    log = new CollectedLog();
    agesMs = [0, 0];
    health = new HealthService({
      clock,
      log,
      storeUnavailableMs: () => agesMs,
      readyWithinMs: 1_000,
      intervalMs: 250,
    });
  });

  function logged(): readonly string[] {
    return log.entries.map(({ level, message }) => `${level} ${message}`);
  }

  it("logs nothing until the health checks have started", () => {
    expect(logged()).toEqual([]);
    expect(health.isReady).toBe(true);
  });

  it("logs each change once, with the number of unusable partitions and the duration", () => {
    health.start();
    clock.advance(2_000);
    agesMs = [0, 1_000];
    clock.advance(21_000);
    agesMs = [0, 999];
    clock.advance(250);

    expect(logged()).toEqual([
      READY,
      "warn not ready: some partitions of the store were unusable for the last 1000 ms, " +
        "so health checks return NOT_SERVING; check Redis, unless this process was paused",
      READY,
    ]);
    expect(log.entries[1]?.fields).toEqual({ partitions: 1, forMs: 0 });
    expect(log.entries[2]?.fields).toEqual({ afterMs: 21_000 });
  });

  it("does not log a drain, which is logged elsewhere", () => {
    health.start();
    health.drain();

    expect(logged()).toEqual([READY]);
  });

  it("discards delayed log lines once the drain has begun", () => {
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
