import { IncidentTracker } from "#server/revocations/log/incident-tracker.ts";
import type { IncidentMode } from "#server/store/incident.ts";
import type { PullResult, RevocationLog } from "#server/store/revocation-log.ts";
import { beforeEach, describe, expect, it } from "vitest";

import { ManualClock } from "../../../../kit/time/manual-clock.ts";

const MODE: IncidentMode = {
  maxStalenessMs: 1_000,
  stopCaching: false,
  stopCreating: false,
  leftMs: 60_000,
};

/** A log whose pulls the test completes, in any order. */
class FakeLog {
  readonly clock = new ManualClock();
  readonly tracker = new IncidentTracker(this.clock, 3_000);
  readonly #pending: ((incident: IncidentMode | undefined) => void)[] = [];
  readonly #log: RevocationLog = this.tracker.observe({
    onNotification: () => () => undefined,
    pull: (partition) =>
      new Promise<PullResult>((resolve) => {
        const head = { partition, generation: 1, sequence: 0 };
        this.#pending.push((incident) => {
          resolve({ head, verdict: "continue", events: [], through: head, incident });
        });
      }),
    pullHistory: () => Promise.reject(new Error("No test reads history here")),
  });

  /** Starts a pull and returns the function that completes it. */
  pull(partition: number): (incident: IncidentMode | undefined) => Promise<void> {
    const pulled = this.#log.pull(partition, undefined, 1);
    const respond = this.#pending.at(-1);
    return async (incident) => {
      respond?.(incident);
      await pulled;
    };
  }

  async deliver(partition: number, incident: IncidentMode | undefined): Promise<void> {
    await this.pull(partition)(incident);
  }
}

let log: FakeLog;

beforeEach(() => {
  log = new FakeLog();
});

describe("IncidentTracker", () => {
  it("grants the configured bound if there is no incident", async () => {
    const { tracker } = log;
    await log.deliver(0, undefined);

    expect(tracker.maxStalenessMs).toBe(3_000);
    expect(tracker.allowsCaching).toBe(true);
    expect(tracker.creationStoppedForMs).toBe(0);
  });

  it("applies an incident mode by the time the pull that delivered it returns", async () => {
    await log.deliver(3, MODE);

    expect(log.tracker.maxStalenessMs).toBe(1_000);
  });

  it("reports the effective mode and its remaining time while it lasts", async () => {
    const { tracker, clock } = log;
    const before = tracker.mode;
    await log.deliver(0, { ...MODE, maxStalenessMs: 2_000, leftMs: 30_000 });
    await log.deliver(1, { ...MODE, stopCreating: true });
    clock.advance(10_000);
    const during = tracker.mode;
    await log.deliver(1, { ...MODE, stopCaching: true });
    const stopped = tracker.mode;
    clock.advance(60_000);

    expect([before, tracker.mode]).toEqual([undefined, undefined]);
    expect(during).toEqual({ ...MODE, stopCreating: true, leftMs: 50_000 });
    expect(stopped).toEqual({ ...MODE, maxStalenessMs: 0, stopCaching: true });
  });

  it("applies the strictest value of each setting across all partitions", async () => {
    await log.deliver(0, MODE);
    await log.deliver(1, { ...MODE, maxStalenessMs: 2_000, stopCreating: true, leftMs: 10_000 });

    expect(log.tracker.maxStalenessMs).toBe(1_000);
    expect(log.tracker.creationStoppedForMs).toBe(10_000);
    await log.deliver(2, { ...MODE, maxStalenessMs: undefined, stopCaching: true });
    expect(log.tracker.maxStalenessMs).toBe(0);
    expect(log.tracker.allowsCaching).toBe(false);
  });

  it("never grants more than is configured", async () => {
    await log.deliver(0, { ...MODE, maxStalenessMs: 10_000 });

    expect(log.tracker.maxStalenessMs).toBe(3_000);
  });

  it("expires a mode by its own clock if no more pulls arrive", async () => {
    await log.deliver(0, MODE);

    log.clock.advance(59_999);
    expect(log.tracker.maxStalenessMs).toBe(1_000);
    log.clock.advance(1);
    expect(log.tracker.maxStalenessMs).toBe(3_000);
  });

  it("ends a partition's mode when a pull of that partition reports none", async () => {
    await log.deliver(0, MODE);
    await log.deliver(1, MODE);

    await log.deliver(0, undefined);
    expect(log.tracker.maxStalenessMs).toBe(1_000);
    await log.deliver(1, undefined);
    expect(log.tracker.maxStalenessMs).toBe(3_000);
  });

  it("forbids caching before the first pull, because an incident may be active", () => {
    expect(new FakeLog().tracker.allowsCaching).toBe(false);
  });

  it("forbids caching half a second after the last successful pull started", async () => {
    const slow = log.pull(0);
    log.clock.advance(400);
    await slow(undefined);

    log.clock.advance(100);
    expect(log.tracker.allowsCaching).toBe(true);
    log.clock.advance(1);
    expect(log.tracker.allowsCaching).toBe(false);
    await log.deliver(7, undefined);
    expect(log.tracker.allowsCaching).toBe(true);
  });

  it("ignores a pull that started before one that has already returned", async () => {
    const older = log.pull(0);
    const newer = log.pull(0);

    await newer(MODE);
    await older(undefined);

    expect(log.tracker.maxStalenessMs).toBe(1_000);
  });
});
