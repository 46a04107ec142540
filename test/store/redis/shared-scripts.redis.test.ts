// Redis only: the validations of one event loop turn share a script call.

import { setImmediate as nextTurn } from "node:timers/promises";

import { StoreBehindError, StoreUnavailableError } from "#server/store/store-error.ts";
import { beforeEach, describe, expect, it } from "vitest";

import { deployment } from "../../kit/deployment/vitest.ts";
import type { RedisHarness } from "../../kit/redis/harness.ts";
import type { RedisServer } from "../../kit/redis/start-redis.ts";
import { PARTITION, type World } from "../contract/world.ts";
import { openWorld } from "./fixtures.ts";

let server: RedisServer;
let harness: RedisHarness;
let world: World;
/** The result of each call of a validation's script. */
let calls: string[];

beforeEach(async () => {
  calls = [];
  server = await deployment.startRedis();
  ({ harness, world } = await openWorld(server.url, {
    meter: (script, result) => {
      if (script.startsWith("validate")) calls.push(result);
    },
  }));
});

async function settled(outcomes: readonly Promise<string>[]): Promise<unknown[]> {
  return await Promise.all(outcomes.map((outcome) => outcome.catch((error: unknown) => error)));
}

describe("validations of one turn", () => {
  it("share one call, and each has its own tenant, options and revision", async () => {
    const session = await world.create();
    const ahead = { ...session.revision, sequence: session.revision.sequence + 1 };

    const outcomes = await settled([
      world.outcome(session),
      world.outcome(session, { audienceClientIds: ["another"] }),
      world.outcome(session, { minRevision: ahead }),
      world.outcome(session, { tenantId: "another" }),
      world.outcome({ ...session, tokenDigest: "" }),
      world.outcome(session),
    ]);

    const behind: unknown = expect.any(StoreBehindError);
    expect(outcomes).toEqual(["valid", "not-found", behind, "not-found", "not-found", "valid"]);
    expect(calls).toEqual(["ok"]);
  });

  it("are each checked against their own cutoffs, I1", async () => {
    const [live, ended] = [await world.create(), await world.create({ clientId: "kiosk" })];
    await world.revokeTenant({ clientId: "kiosk" });
    // Its record does not show the revocation yet.
    await harness.redis.hset(harness.keys.session(PARTITION, ended.sessionId), "state", "A");

    const outcomes = await settled([
      world.outcome(live),
      world.outcome(live, { tenantId: "another" }),
      world.outcome(ended),
    ]);

    expect(outcomes).toEqual(["valid", "not-found", "revoked"]);
  });

  it("never join a call that was sent, also for the same token, R1", async () => {
    const session = await world.create();

    const first = world.outcome(session);
    await nextTurn();
    expect(calls).toEqual([]);
    await Promise.all([first, world.outcome(session)]);

    expect(calls).toEqual(["ok", "ok"]);
  });

  it.each(["writes", "refuses writes"])(
    "succeed beside a corrupt record while Redis %s",
    async (state) => {
      const [good, garbled, mistyped] = [
        await world.create(),
        await world.create(),
        await world.create(),
      ];
      await harness.redis.hset(
        harness.keys.session(PARTITION, garbled.sessionId),
        "absolute",
        "soon",
      );
      await harness.redis.set(harness.keys.session(PARTITION, mistyped.sessionId), "no hash");
      if (state !== "writes") await server.failSaving();

      const outcomes = await settled(
        [good, garbled, mistyped, good].map((each) => world.outcome(each)),
      );

      const failed: unknown = expect.any(StoreUnavailableError);
      expect(outcomes).toEqual(["valid", failed, failed, "valid"]);
    },
  );

  it("are not retried one by one if Redis rejects the call", async () => {
    const session = await world.create();
    await harness.redis.config("SET", "min-replicas-to-write", "1");

    const outcomes = await settled([world.outcome(session), world.outcome(session)]);

    expect(outcomes).toEqual(
      Array.from({ length: 2 }, (): unknown => expect.any(StoreUnavailableError)),
    );
    expect(calls).toEqual(["refused"]);
  });
});
