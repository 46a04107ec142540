import type {
  IncidentMode,
  SetIncidentCommand,
  SetIncidentResult,
} from "#server/store/incident.ts";
import { describe, expect } from "vitest";

import { type ContractCase, PARTITION, START_MS, type World } from "../world.ts";

const MINUTE_MS = 60_000;

/** Tests a partition's incident mode, which every read of the log returns. */
export function describeIncident(test: ContractCase): void {
  describe("the incident mode", () => {
    test("a new store has no incident mode", async (world) => {
      expect(await pulled(world)).toBeUndefined();
    });

    test("a read of the log returns the incident mode and its remaining time", async (world) => {
      const result = await set(world, { maxStalenessMs: 1_000, stopCreating: true });
      await world.setTime(20_000);

      expect(result).toEqual({
        endsAtMs: START_MS + MINUTE_MS,
        leaseMaxMs: 3_000,
        rank: START_MS,
      });
      expect(await pulled(world)).toMatchObject({
        maxStalenessMs: 1_000,
        stopCaching: false,
        stopCreating: true,
        leftMs: 40_000,
      });
    });

    test("an incident mode is active 1 ms before its end time and inactive at that time", async (world) => {
      await set(world, { stopCaching: true });

      await world.setTime(MINUTE_MS - 1);
      expect(await pulled(world)).toMatchObject({ leftMs: 1, maxStalenessMs: undefined });
      await world.setTime(MINUTE_MS);
      expect(await pulled(world)).toBeUndefined();
    });

    test("setting a duration of zero ends the incident mode", async (world) => {
      await set(world, { stopCaching: true });

      expect(await set(world, { lastsMs: 0 })).toMatchObject({ endsAtMs: undefined });
      expect(await pulled(world)).toBeUndefined();
    });

    test("setting an incident mode replaces all settings of the previous one", async (world) => {
      await set(world, { stopCaching: true, maxStalenessMs: 500 });
      await set(world, { stopCreating: true });

      expect(await pulled(world)).toMatchObject({
        stopCaching: false,
        stopCreating: true,
        maxStalenessMs: undefined,
      });
    });

    test("setting an incident mode is audited only if the command carries audit information", async (world) => {
      const origin = { method: "coatcheck.v1.AdminService/SetIncidentMode", caller: "sre" };
      await set(world, {
        stopCaching: true,
        audit: origin,
        eventId: "incident-1",
        reasonAdmin: "stop_caching",
      });
      await set(world, { stopCaching: true });

      const query = {
        partition: PARTITION,
        stream: "audit",
        before: undefined,
        limit: 10,
      } as const;
      expect((await world.store.audit.read(query)).entries).toMatchObject([
        { ...origin, eventId: "incident-1", statusCode: 0, reasonAdmin: "stop_caching" },
      ]);
    });

    describeRanks(test);

    test("an incident mode survives a new log generation", async (world) => {
      await set(world, { stopCaching: true });
      await world.openGeneration();

      expect(await pulled(world)).toMatchObject({ stopCaching: true });
    });
  });
}

/**
 * Two concurrent calls must resolve to the same winner in every partition, or neither mode would be
 * fully in effect. The first partition gives each call a rank, and the highest rank wins.
 */
function describeRanks(test: ContractCase): void {
  test("the leading partition ranks each incident mode call higher than the previous one", async (world) => {
    const first = await set(world);
    const second = await set(world);
    const third = await set(world, { rank: second.rank + 10 });

    expect([second.rank, third.rank]).toEqual([first.rank + 1, second.rank + 10]);
  });

  test("an incident mode call with a lower or equal rank is ignored", async (world) => {
    const { rank } = await set(world, { stopCaching: true });

    const lower = await set(world, { stopCreating: true, leads: false, rank: rank - 1 });
    const same = await set(world, { lastsMs: 0, leads: false, rank });

    // Both calls return the mode that is in effect instead.
    expect([lower, same]).toEqual([
      { endsAtMs: START_MS + MINUTE_MS, leaseMaxMs: 3_000, rank },
      { endsAtMs: START_MS + MINUTE_MS, leaseMaxMs: 3_000, rank },
    ]);
    expect(await pulled(world)).toMatchObject({ stopCaching: true, stopCreating: false });
  });

  test("a higher-ranked call ends the incident mode, and a late call of equal rank cannot restart it", async (world) => {
    const { rank } = await set(world, { stopCaching: true });

    const ended = await set(world, { lastsMs: 0, leads: false, rank: rank + 1 });
    const late = await set(world, { stopCaching: true, leads: false, rank: rank + 1 });

    expect([ended, late]).toMatchObject([
      { endsAtMs: undefined, rank: rank + 1 },
      { endsAtMs: undefined, rank: rank + 1 },
    ]);
    expect(await pulled(world)).toBeUndefined();
  });
}

async function set(
  world: World,
  overrides: Partial<SetIncidentCommand> = {},
): Promise<SetIncidentResult> {
  return await world.store.setIncident({
    partition: PARTITION,
    lastsMs: MINUTE_MS,
    maxStalenessMs: undefined,
    stopCaching: false,
    stopCreating: false,
    eventId: "incident",
    rank: 0,
    leads: true,
    audit: undefined,
    reasonAdmin: "",
    ...overrides,
  });
}

async function pulled(world: World): Promise<IncidentMode | undefined> {
  return (await world.store.log.pull(PARTITION, undefined, 1)).incident;
}
