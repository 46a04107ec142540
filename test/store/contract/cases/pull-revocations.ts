import type { Revision } from "#server/session/revision.ts";
import type { ResumeVerdict } from "#server/store/revocation-log.ts";
import { describe, expect } from "vitest";

import { type ContractCase, PARTITION, type World } from "../world.ts";

/** Appends `count` events by revoking the tenant, which needs no sessions. */
async function append(world: World, count: number): Promise<void> {
  for (let number = 0; number < count; number += 1) {
    await world.revokeTenant();
  }
}

function after(revision: Revision, by: number): Revision {
  return { ...revision, sequence: revision.sequence + by };
}

async function verdictAt(world: World, position: Revision): Promise<ResumeVerdict> {
  return (await world.store.log.pull(PARTITION, position, 1_000)).verdict;
}

async function sequencesAfter(world: World, position: Revision): Promise<readonly number[]> {
  return (await world.events(position)).map(({ revision }) => revision.sequence);
}

/** Tests reading the revocation log: ordering, page limits, trimming and resuming. */
export function describeLog(test: ContractCase): void {
  describe("reading the revocation log", () => {
    test("a new log starts at sequence 0, with the current Unix time in microseconds as its generation", async (world) => {
      expect(await world.head()).toEqual(world.start);
      expect(world.start).toMatchObject({ partition: PARTITION, sequence: 0 });
      expect(Math.abs(world.start.generation / 1_000 - Date.now())).toBeLessThan(60_000);
    });

    test("log events have consecutive sequence numbers, R3", async (world) => {
      await append(world, 5);

      const events = await world.events();

      expect(events.map(({ revision }) => revision)).toEqual(
        [1, 2, 3, 4, 5].map((sequence) => ({ ...world.start, sequence })),
      );
    });

    test("log events have consecutive sequence numbers under concurrent appends", async (world) => {
      await Promise.all(Array.from({ length: 50 }, () => world.revokeTenant()));

      expect(await sequencesAfter(world, world.start)).toEqual(
        Array.from({ length: 50 }, (_, index) => index + 1),
      );
    });

    test("reading the log without a position returns its newest revision and no events", async (world) => {
      await append(world, 2);

      expect(await world.store.log.pull(PARTITION, undefined, 10)).toEqual({
        head: after(world.start, 2),
        verdict: "continue",
        events: [],
        through: after(world.start, 2),
      });
    });

    test("reading the log from its newest revision returns no events", async (world) => {
      await append(world, 2);
      const head = after(world.start, 2);

      expect(await world.store.log.pull(PARTITION, head, 10)).toEqual({
        head,
        verdict: "continue",
        events: [],
        through: head,
      });
    });

    for (const limit of [1, 2, 4, 5, 6]) {
      test(`reading the log with a limit of ${limit} returns at most that many events and the revision reached`, async (world) => {
        await append(world, 5);

        const pulled = await world.store.log.pull(PARTITION, world.start, limit);

        expect(pulled.events).toHaveLength(Math.min(limit, 5));
        expect(pulled.head).toEqual(after(world.start, 5));
        expect(pulled.through).toEqual(after(world.start, Math.min(limit, 5)));
      });
    }

    test("appending to one partition's log does not advance another partition's log", async (world) => {
      const other = (PARTITION + 1) % 16;
      const before = (await world.store.log.pull(other, undefined, 1)).head;
      await append(world, 2);

      expect((await world.store.log.pull(other, undefined, 1)).head).toEqual(before);
    });

    test("an append notifies subscribed listeners, but not those that have unsubscribed", async (world) => {
      const notified: number[] = [];
      const arrived = new Promise<void>((resolve) => {
        world.store.log.onNotification((partition) => {
          notified.push(partition);
          resolve();
        });
      });
      const never: number[] = [];
      world.store.log.onNotification((partition) => never.push(partition))();

      await append(world, 1);
      await arrived;

      expect(new Set(notified)).toEqual(new Set([PARTITION]));
      expect(never).toEqual([]);
    });

    test("each log event has a distinct event id", async (world) => {
      await world.revokeTenant();
      await world.revokeTenant();

      const eventIds = (await world.events()).map(({ eventId }) => eventId);

      expect(new Set(eventIds).size).toBe(2);
    });
  });
  describeResume(test);
  describeForks(test);
  describeDeployment(test);
}

/** Tests the rules for resuming the log (P-11 to P-17) within one generation. */
function describeResume(test: ContractCase): void {
  describe("resuming the log within one generation", () => {
    for (const [offset, verdict] of [
      [-2, "too-old"],
      [-1, "too-old"],
      [0, "continue"],
      [1, "continue"],
    ] as const) {
      test(
        `resuming at offset ${offset} from the last trimmed event returns "${verdict}"`,
        async (world) => {
          await append(world, 8);

          expect(await verdictAt(world, after(world.start, 3 + offset))).toBe(verdict);
        },
        { logRetention: 5 },
      );
    }

    test(
      'resuming from a trimmed position returns "too-old" with the newest revision and no events, F-15',
      async (world) => {
        await append(world, 8);

        expect(await world.store.log.pull(PARTITION, world.start, 10)).toEqual({
          head: after(world.start, 8),
          verdict: "too-old",
          events: [],
          through: after(world.start, 8),
        });
      },
      { logRetention: 5 },
    );

    test(
      "resuming from the last trimmed event returns all retained events without a gap",
      async (world) => {
        await append(world, 8);

        expect(await sequencesAfter(world, after(world.start, 3))).toEqual([4, 5, 6, 7, 8]);
      },
      { logRetention: 5 },
    );

    for (const [offset, verdict] of [
      [-1, "continue"],
      [0, "continue"],
      [1, "behind"],
    ] as const) {
      test(`resuming at offset ${offset} from the newest revision returns "${verdict}"`, async (world) => {
        await append(world, 3);

        expect(await verdictAt(world, after(world.start, 3 + offset))).toBe(verdict);
      });
    }
  });
}

/** Tests the rules for resuming the log (P-11 to P-17) across generations. */
function describeForks(test: ContractCase): void {
  describe("resuming the log after a failover starts a new generation", () => {
    test("a new log generation has a higher number and restarts at sequence 0", async (world) => {
      await append(world, 3);
      await world.openGeneration();

      const head = await world.head();

      expect(head.generation).toBeGreaterThan(world.start.generation);
      expect(head.sequence).toBe(0);
    });

    for (const [sequence, verdict] of [
      [0, "continue"],
      [2, "continue"],
      [3, "continue"],
      [4, "history-forked"],
      [5, "history-forked"],
    ] as const) {
      test(`resuming at sequence ${sequence} after a failover lost the events above 3 returns "${verdict}"`, async (world) => {
        await append(world, 5);
        await world.openGeneration(2);

        expect(await verdictAt(world, after(world.start, sequence))).toBe(verdict);
      });
    }

    test("resuming from before a failover returns the surviving events, then the new generation's", async (world) => {
      await append(world, 5);
      await world.openGeneration(2);
      await append(world, 2);
      const { generation } = await world.head();

      const events = await world.events(after(world.start, 1));

      expect(events.map(({ revision }) => [revision.generation, revision.sequence])).toEqual([
        [world.start.generation, 2],
        [world.start.generation, 3],
        [generation, 1],
        [generation, 2],
      ]);
    });

    test("reading one event at a time crosses from the old log generation into the new one", async (world) => {
      await append(world, 2);
      await world.openGeneration(1);
      await append(world, 1);
      const head = await world.head();

      const first = await world.store.log.pull(PARTITION, world.start, 1);
      const second = await world.store.log.pull(PARTITION, first.through, 1);

      expect(first.through).toEqual(after(world.start, 1));
      expect(second.through).toEqual(head);
      expect(await verdictAt(world, second.through)).toBe("continue");
    });

    test("after two failovers, a position can be resumed only if its event survived in its generation", async (world) => {
      await append(world, 4);
      await world.openGeneration(1);
      const second = await world.head();
      await append(world, 4);
      await world.openGeneration(2);
      await append(world, 1);

      expect(await verdictAt(world, after(world.start, 3))).toBe("continue");
      expect(await verdictAt(world, after(world.start, 4))).toBe("history-forked");
      expect(await verdictAt(world, after(second, 2))).toBe("continue");
      expect(await verdictAt(world, after(second, 3))).toBe("history-forked");
      expect(await sequencesAfter(world, after(world.start, 2))).toEqual([3, 1, 2, 1]);
    });

    test(
      'a trimmed position in an older log generation returns "too-old"',
      async (world) => {
        await append(world, 5);
        await world.openGeneration(1);
        await append(world, 3);

        expect(await verdictAt(world, after(world.start, 2))).toBe("too-old");
        expect(await verdictAt(world, after(world.start, 3))).toBe("continue");
        await append(world, 2);
        expect(await verdictAt(world, after(world.start, 4))).toBe("too-old");
      },
      { logRetention: 4 },
    );

    test('a position older than every known log generation returns "too-old"', async (world) => {
      const older = { ...world.start, generation: world.start.generation - 1 };
      expect(await verdictAt(world, older)).toBe("too-old");

      await append(world, 2);
      await world.openGeneration();

      expect(await verdictAt(world, older)).toBe("too-old");
    });

    test('a position in a generation newer than the store\'s returns "behind"', async (world) => {
      const newer = { ...world.start, generation: world.start.generation + 1 };

      expect(await verdictAt(world, newer)).toBe("behind");
    });

    test("a new log generation does not revive revoked sessions, F-18", async (world) => {
      const revoked = await world.create();
      const revokedByCutoff = await world.create();
      await world.revoke(revoked);
      await world.revokeSubject();
      await world.openGeneration();
      const login = await world.create();

      expect(await world.outcome(revoked)).toBe("revoked");
      expect(await world.outcome(revokedByCutoff)).toBe("revoked");
      expect(await world.outcome(login)).toBe("valid");
    });

    test("a session stays valid in a new log generation and can still be revoked with its subject", async (world) => {
      const session = await world.create();
      await world.openGeneration();
      expect(await world.outcome(session)).toBe("valid");

      await world.revokeSubject();

      expect(await world.outcome(session)).toBe("revoked");
    });
  });
}

function describeDeployment(test: ContractCase): void {
  describe("a deployment id", () => {
    test("the deployment id is a stable alphanumeric string of 16 to 64 characters", async (world) => {
      const id = await world.store.deploymentId();

      expect(id).toMatch(/^[0-9A-Za-z]{16,64}$/);
      expect(await world.store.deploymentId()).toBe(id);
    });
  });
}
