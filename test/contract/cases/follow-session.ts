import type { Revision } from "#server/session/revision.js";
import type { ValidateReply } from "#server/store/commands/validate-session.js";
import { describe, expect } from "vitest";

import { type ContractCase, START_MS, type Ticket, type World } from "../world.js";

/** The session as its followers name it. */
interface Named extends Pick<Ticket, "sessionId"> {
  readonly family: Revision | undefined;
}

/** A question about a followed session: by its id and token family, with no token. */
async function ask(
  world: World,
  { sessionId, family }: Named,
  overrides: Parameters<World["validate"]>[1] = {},
): Promise<ValidateReply> {
  const tokenFamily = family ?? expect.fail("no family was told");
  return await world.validate({ sessionId, tokenDigest: "" }, { tokenFamily, ...overrides });
}

async function familyOf(world: World, ticket: Ticket): Promise<Revision | undefined> {
  return (await world.validate(ticket)).tokenFamily;
}

/** A followed session: which name it has, and what is answered about it. */
export function describeFollow(test: ContractCase): void {
  describe("a followed session that has idled out", () => {
    for (const [recoveryWindowMs, atMs, leftMs] of [
      [0, 60_000, undefined],
      [100_000, 60_000, 100_000],
      [100_000, 159_999, 1],
      [100_000, 160_000, undefined],
      [900_000, 60_000, 540_000],
    ] as const) {
      test(`is recoverable for ${leftMs ?? "no"} ms of ${recoveryWindowMs} at ${atMs}`, async (world) => {
        const policy = { idleTimeoutMs: 60_000, absoluteTimeoutMs: 600_000, recoveryWindowMs };
        const session = await world.create({ policy });
        await world.at(atMs);

        const { outcome, recoverableForMs } = await ask(world, {
          ...session,
          family: session.revision,
        });

        expect([outcome, recoverableForMs]).toEqual(["expired-idle", leftMs]);
      });
    }
  });

  describe("a token family", () => {
    test("has the revision of the creation for its name before any rotation", async (world) => {
      const session = await world.create();

      expect(await familyOf(world, session)).toEqual(session.revision);
    });

    test("outlives PERIODIC rotations, however many", async (world) => {
      let session: Ticket = await world.create();
      const family = await familyOf(world, session);
      for (let turn = 1; turn <= 7; turn += 1) {
        await world.at(turn * 60_000);
        session = await world.rotate(session, "periodic");
      }

      expect(await familyOf(world, session)).toEqual(family);
      expect(await ask(world, { ...session, family })).toMatchObject({ outcome: "valid" });
    });

    for (const trigger of [
      "login",
      "reauthentication",
      "privilege-change",
      "credential-change",
    ] as const) {
      test(`ends with a rotation on ${trigger}, which names the next`, async (world) => {
        const session = await world.create();
        const family = await familyOf(world, session);
        const next = await world.rotate(session, trigger);

        expect(await familyOf(world, next)).toEqual(next.revision);
        expect(await ask(world, { ...session, family })).toMatchObject({
          outcome: "rotated",
          record: undefined,
          end: undefined,
        });
        expect(await ask(world, { ...session, family: next.revision })).toMatchObject({
          outcome: "valid",
        });
      });
    }

    test("is told of a token in its grace too, and to a batch", async (world) => {
      const session = await world.create();
      const next = await world.rotate(session, "periodic");
      const commands = [session, next].map((ticket) => world.validateCommand(ticket));

      const replies = await world.validateTogether(commands);

      expect(replies.map(({ tokenFamily }) => tokenFamily)).toEqual([
        session.revision,
        session.revision,
      ]);
    });

    test("is the same after a cutoff that spared the session", async (world) => {
      const session = await world.create();
      const family = await familyOf(world, session);
      await world.revokeSubject({ exceptSessionId: session.sessionId });

      expect(await ask(world, { ...session, family })).toMatchObject({ outcome: "valid" });
    });
  });

  describe("a followed session", () => {
    test("is answered with its record, no grace, and without a use", async (world) => {
      const session = await world.create();
      const family = await familyOf(world, session);
      await world.rotate(session, "periodic");
      await world.at(120_000);

      const reply = await ask(world, { ...session, family });

      expect(reply).toMatchObject({
        outcome: "valid",
        graceLeftMs: undefined,
        tokenFamily: family,
        record: { sessionId: session.sessionId, lastSeenAtMs: START_MS },
      });
    });

    test("answers its end before its family", async (world) => {
      const session = await world.create();
      const family = await familyOf(world, session);
      await world.rotate(session, "login");
      await world.revoke(session);

      expect(await ask(world, { ...session, family })).toMatchObject({
        outcome: "revoked",
        end: { reason: "admin" },
      });
    });

    test("expires at its deadline", async (world) => {
      const session = await world.create({ policy: { idleTimeoutMs: 60_000 } });
      const family = await familyOf(world, session);

      await world.at(59_999);
      expect(await ask(world, { ...session, family })).toMatchObject({ outcome: "valid" });
      await world.at(60_000);
      expect(await ask(world, { ...session, family })).toMatchObject({ outcome: "expired-idle" });
    });

    test("of another tenant is not found, as one that never was", async (world) => {
      const session = await world.create();
      const family = await familyOf(world, session);
      const unknown = world.createCommand();

      const foreign = await ask(world, { ...session, family }, { tenantId: "umbrella" });

      expect(foreign).toMatchObject({ outcome: "not-found", record: undefined });
      expect(await ask(world, { ...unknown, family })).toEqual(foreign);
    });

    test("is no session of a family that is guessed", async (world) => {
      const session = await world.create();
      await world.rotate(session, "login");
      const { generation, sequence, partition } = session.revision;

      for (const guess of [
        { partition, generation, sequence },
        { partition, generation, sequence: sequence + 2 },
        { partition, generation: generation + 1, sequence: sequence + 1 },
      ]) {
        expect(await ask(world, { ...session, family: guess })).toMatchObject({
          outcome: "rotated",
        });
      }
    });

    test("is answered in a batch as if it were alone", async (world) => {
      const session = await world.create();
      const other = await world.create();
      await world.rotate(other, "login");
      const commands = [
        world.validateCommand(other, { tokenFamily: other.revision }),
        world.validateCommand(session),
        world.validateCommand({ ...session, tokenDigest: "" }, { tokenFamily: session.revision }),
      ];

      const batch = await world.validateTogether(commands);

      expect(batch.map(({ outcome }) => outcome)).toEqual(["rotated", "valid", "valid"]);
      for (const [index, command] of commands.entries()) {
        expect(await world.store.sessions.validate(command)).toEqual(batch[index]);
      }
    });
  });
}
