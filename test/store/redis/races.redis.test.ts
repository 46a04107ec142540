// Redis only: two instances with their own connections race on one subject.

import { beforeEach, describe, expect, it } from "vitest";

import { deployment } from "../../kit/deployment/vitest.ts";
import { eventually } from "../../kit/time/eventually.ts";
import { PARTITION, SUBJECT, type World } from "../contract/world.ts";
import { openWorld } from "./fixtures.ts";

describe("two instances on one Redis", () => {
  let first: World;
  let second: World;

  beforeEach(async () => {
    const options = { namespace: deployment.namespace, pubSub: true };
    ({ world: first } = await openWorld(undefined, options));
    ({ world: second } = await openWorld(undefined, options));
  });

  it("leave 3 live sessions and 61 distinct evictions after 64 concurrent logins, S-10", async () => {
    const results = await Promise.all(
      Array.from(
        { length: 64 },
        async (_, number) =>
          await (number % 2 === 0 ? first : second).create({ eventId: `login-${number}` }),
      ),
    );

    const outcomes = await Promise.all(
      results.map(async (session) => await first.outcome(session)),
    );
    expect(outcomes.filter((outcome) => outcome === "valid")).toHaveLength(3);
    const events = await first.events();
    expect(events).toHaveLength(61);
    expect(new Set(events.map(({ target }) => JSON.stringify(target))).size).toBe(61);
    expect(new Set(events.map(({ eventId }) => eventId)).size).toBe(61);
    expect(results.flatMap(({ evicted }) => evicted)).toHaveLength(61);
  });

  it("give 64 PERIODIC rotations of one token the same successor, S-06", async () => {
    const session = await first.create();

    const results = await Promise.all(
      Array.from(
        { length: 64 },
        async (_, number) => await (number % 2 === 0 ? first : second).rotate(session, "periodic"),
      ),
    );

    expect(new Set(results.map(({ tokenDigest }) => tokenDigest)).size).toBe(1);
    expect(new Set(results.map(({ nonce }) => nonce)).size).toBe(1);
    expect(await first.events()).toHaveLength(1);
  });

  it("do not log the user out if two LOGIN rotations race", async () => {
    const session = await first.create();

    const results = await Promise.all([
      first.tryRotate(session, "login"),
      second.tryRotate(session, "login"),
    ]);

    expect(results.map(({ kind }) => kind).sort()).toEqual(["refused", "rotated"]);
    expect(await first.state(session)).toBe("active");
    expect(await second.outcome(session)).toBe("rotated");
  });

  it("make a revocation final that races 1,000 touches, updates and rotations, S-08, INC-01", async () => {
    const session = await first.create();
    const others = Array.from({ length: 1_000 }, async (_, number) => {
      const world = number % 2 === 0 ? first : second;
      switch (number % 4) {
        case 0:
        case 1:
          return await world.touch(session);
        case 2:
          return await world.update(session, { data: Buffer.from(String(number)) });
        default:
          return await world.tryRotate(session, "periodic");
      }
    });

    const revoked = await second.revoke(session);
    const after = await first.outcome(session);
    await Promise.all(others);

    expect(revoked.kind).toBe("revoked");
    expect(after).toBe("revoked");
    expect(await first.state(session)).toBe("revoked");
    expect(await second.outcome(session)).toBe("revoked");
    expect((await first.events()).filter(({ kind }) => kind === "revoked")).toHaveLength(1);
  });

  it("end every session that was created before “log out everywhere”, and none after, S-09", async () => {
    const logins = Array.from(
      { length: 50 },
      async (_, number) =>
        await (number % 2 === 0 ? first : second).create({ policy: { maxSessionsPerSubject: 0 } }),
    );
    const cutoff = first.revokeSubject();
    const sessions = await Promise.all(logins);
    const result = await cutoff;

    if (result.kind !== "revoked") expect.fail(`the revocation answered ${result.kind}`);
    for (const session of sessions) {
      const isAfter = session.revision.sequence >= result.revision.sequence;
      expect(await second.outcome(session)).toBe(isAfter ? "valid" : "revoked");
    }
  });

  it("notify each other of new events through Pub/Sub", async () => {
    const notifications: number[] = [];
    second.store.log.onNotification((partition) => notifications.push(partition));
    // The subscriber connects in the background. The timer finds the events that it misses until
    // then.
    await eventually(async () => {
      await first.revokeSubject({ subject: SUBJECT });
      return notifications.includes(PARTITION);
    });

    expect(new Set(notifications)).toEqual(new Set([PARTITION]));
  });
});
