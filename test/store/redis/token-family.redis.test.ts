// Redis only: sessions that a version without token families made or rotated. Such a version
// preserves the field that it does not know, and replaces the token beside it.

import { beforeEach, describe, expect, it } from "vitest";

import type { RedisHarness } from "../../kit/redis/harness.ts";
import { freshDigest, PARTITION, type SessionCredential, type World } from "../contract/world.ts";
import { openWorld } from "./fixtures.ts";

describe("a session of a version without token families", () => {
  let harness: RedisHarness;
  let world: World;

  beforeEach(async () => {
    ({ harness, world } = await openWorld());
  });

  function keyOf({ sessionId }: SessionCredential): string {
    return harness.keys.session(PARTITION, sessionId);
  }

  /** Rotates the token as an older version does, which looks like a LOGIN rotation. */
  async function rotateAsOlderVersion(session: SessionCredential): Promise<SessionCredential> {
    const tokenDigest = freshDigest();
    await harness.redis.hset(keyOf(session), "token", tokenDigest);
    return { ...session, tokenDigest };
  }

  it("has no family, and is ROTATED for a caller that names one", async () => {
    const session = await world.create();
    await harness.redis.hdel(keyOf(session), "family");

    expect(await world.validate(session)).toMatchObject({
      outcome: "valid",
      tokenFamily: undefined,
    });
    expect(await world.outcome(session, { tokenFamily: session.revision })).toBe("rotated");
    // The earlier rotations are unknown.
    const next = await world.rotate(session, "periodic");
    expect((await world.validate(next)).tokenFamily).toBeUndefined();
  });

  it("has a family from its next rotation on that is not PERIODIC", async () => {
    const session = await world.create();
    await harness.redis.hdel(keyOf(session), "family");

    const next = await world.rotate(session, "login");

    expect((await world.validate(next)).tokenFamily).toEqual(next.revision);
  });

  it("keeps no follower over a rotation that such a version served", async () => {
    const session = await world.create();

    const next = await rotateAsOlderVersion(session);

    expect(await world.outcome(session, { tokenFamily: session.revision })).toBe("rotated");
    expect(await world.validate(next)).toMatchObject({ outcome: "valid", tokenFamily: undefined });
    const periodic = await world.rotate(next, "periodic");
    expect(await world.outcome(periodic, { tokenFamily: session.revision })).toBe("rotated");
  });
});
