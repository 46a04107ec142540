// Redis only: two instances with their own connections race on one subject.

import { beforeEach, describe, expect, it } from "vitest";

import { deployment } from "../../kit/deployment/vitest.js";
import { eventually } from "../../kit/time/eventually.js";
import { PARTITION, SUBJECT, type World } from "../contract/world.js";
import { openWorld } from "./fixtures.js";

describe("two instances on one Redis", () => {
  let here: World;
  let there: World;

  beforeEach(async () => {
    const options = { namespace: deployment.namespace, pubSub: true };
    ({ world: here } = await openWorld(undefined, options));
    ({ world: there } = await openWorld(undefined, options));
  });

  it("let 64 logins at once leave 3 live and 61 evictions, each once, S-10", async () => {
    const results = await Promise.all(
      Array.from(
        { length: 64 },
        async (_, number) =>
          await (number % 2 === 0 ? here : there).create({ eventId: `login-${number}` }),
      ),
    );

    const outcomes = await Promise.all(results.map(async (session) => await here.outcome(session)));
    expect(outcomes.filter((outcome) => outcome === "valid")).toHaveLength(3);
    const events = await here.events();
    expect(events).toHaveLength(61);
    expect(new Set(events.map(({ target }) => JSON.stringify(target))).size).toBe(61);
    expect(new Set(events.map(({ eventId }) => eventId)).size).toBe(61);
    expect(results.flatMap(({ evicted }) => evicted)).toHaveLength(61);
  });

  it("give 64 PERIODIC rotations of one token the same successor, S-06", async () => {
    const session = await here.create();

    const results = await Promise.all(
      Array.from(
        { length: 64 },
        async (_, number) => await (number % 2 === 0 ? here : there).rotate(session, "periodic"),
      ),
    );

    expect(new Set(results.map(({ tokenDigest }) => tokenDigest)).size).toBe(1);
    expect(new Set(results.map(({ nonce }) => nonce)).size).toBe(1);
    expect(await here.events()).toHaveLength(1);
  });

  it("let two LOGIN rotations at once log nobody out", async () => {
    const session = await here.create();

    const results = await Promise.all([
      here.tryRotate(session, "login"),
      there.tryRotate(session, "login"),
    ]);

    expect(results.map(({ kind }) => kind).sort()).toEqual(["refused", "rotated"]);
    expect(await here.state(session)).toBe("active");
    expect(await there.outcome(session)).toBe("rotated");
  });

  it("make a revocation final that races 1,000 touches, updates and rotations, S-08, INC-01", async () => {
    const session = await here.create();
    const others = Array.from({ length: 1_000 }, async (_, number) => {
      const world = number % 2 === 0 ? here : there;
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

    const revoked = await there.revoke(session);
    const after = await here.outcome(session);
    await Promise.all(others);

    expect(revoked.kind).toBe("revoked");
    expect(after).toBe("revoked");
    expect(await here.state(session)).toBe("revoked");
    expect(await there.outcome(session)).toBe("revoked");
    expect((await here.events()).filter(({ kind }) => kind === "revoked")).toHaveLength(1);
  });

  it("end every session that was created before “log out everywhere”, and none after, S-09", async () => {
    const logins = Array.from(
      { length: 50 },
      async (_, number) =>
        await (number % 2 === 0 ? here : there).create({ policy: { maxSessionsPerSubject: 0 } }),
    );
    const cutoff = here.revokeSubject();
    const sessions = await Promise.all(logins);
    const result = await cutoff;

    if (result.kind !== "revoked") expect.fail(`the revocation answered ${result.kind}`);
    for (const session of sessions) {
      const isAfter = session.revision.sequence >= result.revision.sequence;
      expect(await there.outcome(session)).toBe(isAfter ? "valid" : "revoked");
    }
  });

  it("notify each other of new events through Pub/Sub", async () => {
    const notifications: number[] = [];
    there.store.log.onNotification((partition) => notifications.push(partition));
    // The subscriber connects in the background. The timer finds the events that it misses until
    // then.
    await eventually(async () => {
      await here.revokeSubject({ subject: SUBJECT });
      return notifications.includes(PARTITION);
    });

    expect(new Set(notifications)).toEqual(new Set([PARTITION]));
  });
});
