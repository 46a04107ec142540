import { estimateSessions } from "#server/rpc/session/estimate-sessions.js";
import type { FindQuery, FindStep } from "#server/store/commands/read-sessions.js";
import { describe, expect, it } from "vitest";

import { ManualClock } from "../../../../kit/time/manual-clock.js";

const FILTER = { tenantId: "acme", createdBeforeMs: undefined, dataContains: [] };

/** Estimates with a store whose partitions answer steps as `answer` says, from the first on. */
async function estimate(
  answer: (partition: number, step: number) => Partial<FindStep>,
  clock = new ManualClock(),
): Promise<{ readonly sum: number; readonly sampled: boolean; readonly steps: number }> {
  let steps = 0;
  async function find({ partition, after = "0" }: FindQuery): Promise<FindStep> {
    steps += 1;
    const nothing = { records: [], read: 0, matched: 0, tenantSessions: 0, next: undefined };
    return await Promise.resolve({ ...nothing, ...answer(partition, Number(after)) });
  }
  const { counts, sampled } = await estimateSessions({ store: { find }, clock }, FILTER);
  return { sum: counts.reduce((sum, count) => sum + count, 0), sampled, steps };
}

describe("an estimate of sessions", () => {
  it("is exact where every session was looked at, whatever counts for the tenant", async () => {
    const told = await estimate((partition, step) => ({
      ...{ read: 4, matched: partition === 3 ? 2 : 0, tenantSessions: 100 },
      next: step < 2 ? String(step + 1) : undefined,
    }));

    expect(told).toEqual({ sum: 6, sampled: false, steps: 48 });
  });

  it("takes the share of those that were looked at, of the others' number", async () => {
    const told = await estimate((partition, step) =>
      partition === 0
        ? { read: 32, matched: 8, tenantSessions: 10_000, next: String(step + 1) }
        : { read: 0, matched: 0, tenantSessions: 0 },
    );

    expect(told).toEqual({ sum: 2_500, sampled: true, steps: 16 + 15 });
  });

  it("is the tenant's number where none of its sessions was met", async () => {
    const told = await estimate((_, step) => ({ tenantSessions: 2, next: String(step + 1) }));

    expect(told).toMatchObject({ sum: 32, sampled: true });
  });

  it("takes no longer than a moment, however slow the store is", async () => {
    const clock = new ManualClock();

    const told = await estimate((partition, step) => {
      if (partition === 0) clock.advance(100);
      return { read: 1, matched: 1, tenantSessions: 50, next: String(step + 1) };
    }, clock);

    expect(told).toMatchObject({ sum: 800, sampled: true });
    expect(told.steps).toBeLessThanOrEqual(3 * 16);
  });
});
