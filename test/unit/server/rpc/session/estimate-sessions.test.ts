import { estimateSessions } from "#server/rpc/session/estimate-sessions.ts";
import type { FindQuery, FindStep } from "#server/store/commands/read-sessions.ts";
import { describe, expect, it } from "vitest";

import { ManualClock } from "../../../../kit/time/manual-clock.ts";

const FILTER = { tenantId: "acme", createdBeforeMs: undefined, dataContains: [] };

/** Runs an estimate on a store whose partitions respond to each step as `respond` specifies. */
async function estimate(
  respond: (partition: number, step: number) => Partial<FindStep>,
  clock = new ManualClock(),
): Promise<{ readonly sum: number; readonly sampled: boolean; readonly steps: number }> {
  let steps = 0;
  async function find({ partition, after = "0" }: FindQuery): Promise<FindStep> {
    steps += 1;
    const emptyStep = { records: [], read: 0, matched: 0, tenantSessions: 0, next: undefined };
    return await Promise.resolve({ ...emptyStep, ...respond(partition, Number(after)) });
  }
  const { counts, sampled } = await estimateSessions({ store: { find }, clock }, FILTER);
  return { sum: counts.reduce((sum, count) => sum + count, 0), sampled, steps };
}

describe("an estimate of sessions", () => {
  it("is exact if every session was scanned, regardless of the tenant's counter", async () => {
    const result = await estimate((partition, step) => ({
      ...{ read: 4, matched: partition === 3 ? 2 : 0, tenantSessions: 100 },
      next: step < 2 ? String(step + 1) : undefined,
    }));

    expect(result).toEqual({ sum: 6, sampled: false, steps: 48 });
  });

  it("extrapolates the sample's match rate to the tenant's session count", async () => {
    const result = await estimate((partition, step) =>
      partition === 0
        ? { read: 32, matched: 8, tenantSessions: 10_000, next: String(step + 1) }
        : { read: 0, matched: 0, tenantSessions: 0 },
    );

    expect(result).toEqual({ sum: 2_500, sampled: true, steps: 16 + 15 });
  });

  it("is the tenant's session count if the sample has none of its sessions", async () => {
    const result = await estimate((_, step) => ({ tenantSessions: 2, next: String(step + 1) }));

    expect(result).toMatchObject({ sum: 32, sampled: true });
  });

  it("stops sampling after a time limit if the store is slow", async () => {
    const clock = new ManualClock();

    const result = await estimate((partition, step) => {
      if (partition === 0) clock.advance(100);
      return { read: 1, matched: 1, tenantSessions: 50, next: String(step + 1) };
    }, clock);

    expect(result).toMatchObject({ sum: 800, sampled: true });
    expect(result.steps).toBeLessThanOrEqual(3 * 16);
  });
});
