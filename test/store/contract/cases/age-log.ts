import { TRIM_DELAY_MS, TRIM_RETAINED_EVENTS_MAX } from "#server/store/revocation-log.ts";
import { describe, expect } from "vitest";

import { type ContractCase, PARTITION, request, type World } from "../world.ts";

const RETENTION_MS = 60_000;
const DUE_MS = RETENTION_MS + TRIM_DELAY_MS;

/** Tests that the revocation log ages out from its oldest end. */
export function describeLogAgeing(contractCase: ContractCase): void {
  function test(...[name, body]: Parameters<ContractCase>): void {
    contractCase(
      name,
      async (world) => {
        await world.reapAt(0);
        await body(world);
      },
      { logRetentionMs: RETENTION_MS },
    );
  }
  describe("log retention", () => {
    describeDeletion(test);
    describeEmptyLog(test);
  });
}

async function verdictAt(world: World, sequence: number): Promise<string> {
  return (await world.store.log.pull(PARTITION, { ...world.start, sequence }, 10)).verdict;
}

async function sizeOf(world: World): Promise<number | undefined> {
  return (await world.store.measure()).find((size) => size.partition === PARTITION)?.logEvents;
}

function describeDeletion(test: ContractCase): void {
  test("deletes the events that are due and leaves later ones unchanged", async (world) => {
    for (const atMs of [0, TRIM_DELAY_MS, TRIM_DELAY_MS + 1, RETENTION_MS]) {
      await world.setTime(atMs);
      await world.revokeSubject({ subject: `at ${atMs}` });
    }
    const events = await world.events();

    await world.reapAt(DUE_MS - 1);
    expect(await world.events()).toEqual(events);
    await world.reapAt(DUE_MS);

    expect(await verdictAt(world, 1)).toBe("too-old");
    expect(await world.events({ ...world.start, sequence: 2 })).toEqual(events.slice(2));
  });

  test("keeps a bounded number of the newest events when it ages a long log", async (world) => {
    await world.revokeSubject();
    await world.setTime(RETENTION_MS);
    await Promise.all(
      Array.from({ length: TRIM_RETAINED_EVENTS_MAX + 5 }, () => world.revokeSubject()),
    );

    await world.reapAt(DUE_MS);

    expect(await verdictAt(world, 5)).toBe("too-old");
    expect(await world.events({ ...world.start, sequence: 6 })).toHaveLength(
      TRIM_RETAINED_EVENTS_MAX,
    );
  });

  test("ages across generations, and continues from a fork that lost nothing", async (world) => {
    await world.revokeSubject({ subject: "old" });
    await world.openGeneration();
    await world.setTime(RETENTION_MS);
    await world.revokeSubject({ subject: "young" });

    await world.reapAt(DUE_MS);

    expect(await verdictAt(world, 0)).toBe("too-old");
    expect(await world.events({ ...world.start, sequence: 1 })).toMatchObject([
      { target: { subject: "young" } },
    ]);
  });
}

function describeEmptyLog(test: ContractCase): void {
  test("empties an idle log, keeps its head and goes on without a gap", async (world) => {
    await world.revokeSubject();
    const head = await world.head();

    await world.reapAt(DUE_MS);

    expect([await sizeOf(world), await world.head()]).toEqual([0, head]);
    expect([await verdictAt(world, 0), await verdictAt(world, 1)]).toEqual(["too-old", "continue"]);
    expect(world.store.health()).toMatchObject({ eventsLost: 0, eventsReplayed: 0 });

    await world.revokeSubject();
    await world.reapAt(2 * DUE_MS - 1);
    expect(await world.events(head)).toMatchObject([{ revision: { ...head, sequence: 2 } }]);
    await world.reapAt(2 * DUE_MS);
    expect(await sizeOf(world)).toBe(0);
  });

  test("replays no aged event in a new generation", async (world) => {
    await world.create();
    await world.revokeSubject();
    await world.create();
    await world.reapAt(DUE_MS);

    await world.openGeneration();

    expect(await sizeOf(world)).toBe(0);
    expect([await verdictAt(world, 0), await verdictAt(world, 1)]).toEqual(["too-old", "continue"]);
    expect(world.store.health()).toMatchObject({ eventsLost: 0, eventsReplayed: 0 });
  });

  test("sessions stay revoked, and retries succeed, after their events have aged", async (world) => {
    const [one, other] = [await world.create(), await world.create()];
    const first = await world.revoke(one, { request: request("one") });
    const all = await world.revokeSubject({ request: request("all") });

    await world.reapAt(DUE_MS);

    expect([await world.outcome(one), await world.outcome(other)]).toEqual(["revoked", "revoked"]);
    expect(await world.revoke(one, { request: request("one") })).toEqual(first);
    expect(await world.revokeSubject({ request: request("all") })).toEqual(all);
    expect(await sizeOf(world)).toBe(0);
  });
}
