import type { Revision } from "#server/session/revision.ts";
import type { ValidateReply } from "#server/store/commands/validate-session.ts";
import { describe, expect } from "vitest";

import { type ContractCase, type SessionCredential, START_MS, type World } from "../world.ts";

/** Identifies a followed session by its id and token family. */
interface FollowedSession extends Pick<SessionCredential, "sessionId"> {
  readonly family: Revision | undefined;
}

/** Validates a session by its id and token family, without a token. */
async function validateById(
  world: World,
  { sessionId, family }: FollowedSession,
  overrides: Parameters<World["validate"]>[1] = {},
): Promise<ValidateReply> {
  const tokenFamily = family ?? expect.fail("the validation returned no token family");
  return await world.validate({ sessionId, tokenDigest: "" }, { tokenFamily, ...overrides });
}

async function familyOf(
  world: World,
  credential: SessionCredential,
): Promise<Revision | undefined> {
  return (await world.validate(credential)).tokenFamily;
}

/**
 * Tests validation by session id and token family, which long-lived connections use. A token family
 * is a run of tokens that are linked by periodic rotations.
 */
export function describeFollow(test: ContractCase): void {
  describe("an idle-expired session validated by id", () => {
    for (const [recoveryWindowMs, atMs, leftMs] of [
      [0, 60_000, undefined],
      [100_000, 60_000, 100_000],
      [100_000, 159_999, 1],
      [100_000, 160_000, undefined],
      [900_000, 60_000, 540_000],
    ] as const) {
      test(`an idle session ${atMs} ms old with a ${recoveryWindowMs} ms recovery window reports ${leftMs ?? "no"} ms left for recovery`, async (world) => {
        const policy = { idleTimeoutMs: 60_000, absoluteTimeoutMs: 600_000, recoveryWindowMs };
        const session = await world.create({ policy });
        await world.setTime(atMs);

        const { outcome, recoverableForMs } = await validateById(world, {
          ...session,
          family: session.revision,
        });

        expect([outcome, recoverableForMs]).toEqual(["expired-idle", leftMs]);
      });
    }
  });

  describe("token families (tokens linked by periodic rotations)", () => {
    test("a new session's token family is the log revision of its creation", async (world) => {
      const session = await world.create();

      expect(await familyOf(world, session)).toEqual(session.revision);
    });

    test("a session keeps its token family through repeated PERIODIC rotations", async (world) => {
      let session: SessionCredential = await world.create();
      const family = await familyOf(world, session);
      for (let turn = 1; turn <= 7; turn += 1) {
        await world.setTime(turn * 60_000);
        session = await world.rotate(session, "periodic");
      }

      expect(await familyOf(world, session)).toEqual(family);
      expect(await validateById(world, { ...session, family })).toMatchObject({ outcome: "valid" });
    });

    for (const trigger of [
      "login",
      "reauthentication",
      "privilege-change",
      "credential-change",
    ] as const) {
      test(`a ${trigger} rotation starts a new token family, and the old family validates as "rotated"`, async (world) => {
        const session = await world.create();
        const family = await familyOf(world, session);
        const next = await world.rotate(session, trigger);

        expect(await familyOf(world, next)).toEqual(next.revision);
        expect(await validateById(world, { ...session, family })).toMatchObject({
          outcome: "rotated",
          record: undefined,
          end: undefined,
        });
        expect(await validateById(world, { ...session, family: next.revision })).toMatchObject({
          outcome: "valid",
        });
      });
    }

    test("a batch validation returns the same token family for the current and the grace-period token", async (world) => {
      const session = await world.create();
      const next = await world.rotate(session, "periodic");
      const commands = [session, next].map((credential) => world.validateCommand(credential));

      const replies = await world.validateTogether(commands);

      expect(replies.map(({ tokenFamily }) => tokenFamily)).toEqual([
        session.revision,
        session.revision,
      ]);
    });

    test("a session exempted from a subject revocation keeps its token family", async (world) => {
      const session = await world.create();
      const family = await familyOf(world, session);
      await world.revokeSubject({ exceptSessionId: session.sessionId });

      expect(await validateById(world, { ...session, family })).toMatchObject({ outcome: "valid" });
    });
  });

  describe("validating a session by id and token family", () => {
    test("validation by id returns the record, reports no grace period and records no activity", async (world) => {
      const session = await world.create();
      const family = await familyOf(world, session);
      await world.rotate(session, "periodic");
      await world.setTime(120_000);

      const reply = await validateById(world, { ...session, family });

      expect(reply).toMatchObject({
        outcome: "valid",
        graceLeftMs: undefined,
        tokenFamily: family,
        record: { sessionId: session.sessionId, lastSeenAtMs: START_MS },
      });
    });

    test('validation by id reports "revoked" rather than "rotated" when both apply', async (world) => {
      const session = await world.create();
      const family = await familyOf(world, session);
      await world.rotate(session, "login");
      await world.revoke(session);

      expect(await validateById(world, { ...session, family })).toMatchObject({
        outcome: "revoked",
        end: { reason: "admin" },
      });
    });

    test("validation by id reports expiry exactly at the idle deadline", async (world) => {
      const session = await world.create({ policy: { idleTimeoutMs: 60_000 } });
      const family = await familyOf(world, session);

      await world.setTime(59_999);
      expect(await validateById(world, { ...session, family })).toMatchObject({ outcome: "valid" });
      await world.setTime(60_000);
      expect(await validateById(world, { ...session, family })).toMatchObject({
        outcome: "expired-idle",
      });
    });

    test("validation by id treats another tenant's session exactly like an unknown one", async (world) => {
      const session = await world.create();
      const family = await familyOf(world, session);
      const unknown = world.createCommand();

      const foreign = await validateById(world, { ...session, family }, { tenantId: "umbrella" });

      expect(foreign).toMatchObject({ outcome: "not-found", record: undefined });
      expect(await validateById(world, { ...unknown, family })).toEqual(foreign);
    });

    test('validation by id returns "rotated" for any token family other than the current one', async (world) => {
      const session = await world.create();
      await world.rotate(session, "login");
      const { generation, sequence, partition } = session.revision;

      for (const guess of [
        { partition, generation, sequence },
        { partition, generation, sequence: sequence + 2 },
        { partition, generation: generation + 1, sequence: sequence + 1 },
      ]) {
        expect(await validateById(world, { ...session, family: guess })).toMatchObject({
          outcome: "rotated",
        });
      }
    });

    test("validation by id gives the same result in a batch as on its own", async (world) => {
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
