import type { ExportBatch, ExportStep } from "#server/store/audit-trail.ts";
import { describe, expect } from "vitest";

import { appendDenied, AUDIT } from "../audit-helpers.ts";
import { type ContractCase, PARTITION, type World } from "../world.ts";

const DAY_MS = 86_400_000;
const CLAIM_MS = 10_000;

/** Tests audit export: an entry is redelivered until an exporter acknowledges it (S-45). */
export function describeAuditExport(test: ContractCase): void {
  describe("audit export", () => {
    test("the export returns audit entries oldest first, and later returns only new ones", async (world) => {
      await appendDenied(world, ["e1", "e2", "e3"]);

      const first = await step(world, { limit: 2 });
      const second = await step(world, { written: first?.mark });
      const nothing = await step(world, { written: second?.mark });
      await appendDenied(world, ["e4"]);

      expect([idsOf(first), idsOf(second), nothing]).toEqual([["e1", "e2"], ["e3"], undefined]);
      expect(idsOf(await step(world))).toEqual(["e4"]);
    });

    test("unacknowledged audit entries go to another exporter once the first exporter's claim expires", async (world) => {
      await appendDenied(world, ["e1"]);
      await step(world, { exporter: "dies" });

      const claimed = await step(world, { exporter: "lives" });
      await world.setTime(CLAIM_MS);
      const free = await step(world, { exporter: "lives" });

      expect([claimed, idsOf(free)]).toEqual([undefined, ["e1"]]);
    });

    test("a late acknowledgement does not move the audit export offset backwards", async (world) => {
      await appendDenied(world, ["e1"]);
      const late = await step(world, { exporter: "late" });
      await appendDenied(world, ["e2"]);
      await world.setTime(CLAIM_MS);
      const both = await step(world, { exporter: "other" });
      await step(world, { exporter: "other", written: both?.mark });

      await step(world, { exporter: "late", written: late?.mark });

      expect(idsOf(both)).toEqual(["e1", "e2"]);
      expect(await step(world, { exporter: "late" })).toBeUndefined();
    });

    test(
      "the export reports entries evicted before export until the exporter acknowledges the gap",
      async (world) => {
        await appendDenied(world, ["written"]);
        const first = await step(world);
        await step(world, { written: first?.mark });
        await appendDenied(world, ["m1", "m2", "e1", "e2", "e3"]);

        const reported = await step(world);
        const again = await step(world);
        const after = await step(world, { written: again?.mark });

        expect(idsOf(reported)).toEqual(["e1", "e2", "e3"]);
        expect([reported?.missed, again?.missed, after]).toEqual([2, 2, undefined]);
        expect(await missed(world)).toBe(2);
      },
      { auditLength: 3 },
    );

    test(
      "the export counts audit entries that passed their retention before export as missed",
      async (world) => {
        await step(world);
        await appendDenied(world, ["e1"]);
        await world.setTime(DAY_MS + 1);
        await world.store.sessions.reap(PARTITION, 10);

        expect(await step(world)).toMatchObject({ entries: [], missed: 1 });
      },
      { auditRetentionMs: DAY_MS },
    );

    test(
      "evicted audit entries are not counted as missed if no exporter has ever run",
      async (world) => {
        await appendDenied(world, ["e1", "e2", "e3", "e4", "e5"]);

        expect(await missed(world)).toBe(0);
        expect(await step(world)).toMatchObject({ missed: 0 });
      },
      { auditLength: 3 },
    );

    test("session changes and denied calls are exported as separate audit streams", async (world) => {
      await appendDenied(world, ["e1"]);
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
