import type { ExportBatch, ExportStep } from "#server/store/audit-trail.js";
import { describe, expect } from "vitest";

import { AUDIT, denied } from "../trail.js";
import { type ContractCase, PARTITION, type World } from "../world.js";

const DAY_MS = 86_400_000;
const CLAIM_MS = 10_000;

/** The export of the audit trail: each entry is handed out until somebody has written it (S-45). */
export function describeAuditExport(test: ContractCase): void {
  describe("the export of the audit trail", () => {
    test("hands out what there is, oldest first, and then what came since", async (world) => {
      await denied(world, ["e1", "e2", "e3"]);

      const first = await step(world, { limit: 2 });
      const second = await step(world, { written: first?.mark });
      const nothing = await step(world, { written: second?.mark });
      await denied(world, ["e4"]);

      expect([idsOf(first), idsOf(second), nothing]).toEqual([["e1", "e2"], ["e3"], undefined]);
      expect(idsOf(await step(world))).toEqual(["e4"]);
    });

    test("hands out again what nobody wrote, to another one once the claim is over", async (world) => {
      await denied(world, ["e1"]);
      await step(world, { exporter: "dies" });

      const claimed = await step(world, { exporter: "lives" });
      await world.at(CLAIM_MS);
      const free = await step(world, { exporter: "lives" });

      expect([claimed, idsOf(free)]).toEqual([undefined, ["e1"]]);
    });

    test("never goes back for an exporter that is late", async (world) => {
      await denied(world, ["e1"]);
      const late = await step(world, { exporter: "late" });
      await denied(world, ["e2"]);
      await world.at(CLAIM_MS);
      const both = await step(world, { exporter: "other" });
      await step(world, { exporter: "other", written: both?.mark });

      await step(world, { exporter: "late", written: late?.mark });

      expect(idsOf(both)).toEqual(["e1", "e2"]);
      expect(await step(world, { exporter: "late" })).toBeUndefined();
    });

    test(
      "counts what made room before it was written, and tells it until somebody wrote that",
      async (world) => {
        await denied(world, ["written"]);
        const first = await step(world);
        await step(world, { written: first?.mark });
        await denied(world, ["m1", "m2", "e1", "e2", "e3"]);

        const told = await step(world);
        const again = await step(world);
        const after = await step(world, { written: again?.mark });

        expect(idsOf(told)).toEqual(["e1", "e2", "e3"]);
        expect([told?.missed, again?.missed, after]).toEqual([2, 2, undefined]);
        expect(await missed(world)).toBe(2);
      },
      { auditLength: 3 },
    );

    test(
      "counts what expired before it was written",
      async (world) => {
        await step(world);
        await denied(world, ["e1"]);
        await world.at(DAY_MS + 1);
        await world.store.sessions.reap(PARTITION, 10);

        expect(await step(world)).toMatchObject({ entries: [], missed: 1 });
      },
      { auditRetentionMs: DAY_MS },
    );

    test(
      "counts nothing where nobody exports",
      async (world) => {
        await denied(world, ["e1", "e2", "e3", "e4", "e5"]);

        expect(await missed(world)).toBe(0);
        expect(await step(world)).toMatchObject({ missed: 0 });
      },
      { auditLength: 3 },
    );

    test("keeps the streams apart", async (world) => {
      await denied(world, ["e1"]);
      await world.create({ audit: AUDIT, eventId: "created" });

      expect(idsOf(await step(world, { stream: "audit" }))).toEqual(["created"]);
      expect(idsOf(await step(world))).toEqual(["e1"]);
    });
  });
}

async function step(
  world: World,
  overrides: Partial<ExportStep> = {},
): Promise<ExportBatch | undefined> {
  return await world.store.audit.export({
    partition: PARTITION,
    stream: "denied",
    exporter: "replica",
    claimMs: CLAIM_MS,
    limit: 100,
    written: undefined,
    ...overrides,
  });
}

function idsOf(batch: ExportBatch | undefined): readonly string[] | undefined {
  return batch?.entries.map(({ eventId }) => eventId);
}

async function missed(world: World): Promise<number | undefined> {
  const sizes = await world.store.measure();
  const own = sizes.find(({ partition }) => partition === PARTITION);
  return own?.audit.find(({ stream }) => stream === "denied")?.missed;
}
