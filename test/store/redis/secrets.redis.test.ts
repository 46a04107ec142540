// Redis only: neither a dump nor a store error reveals a secret (S-04, T-13, B-17).

import { randomBytes } from "node:crypto";
import { inspect } from "node:util";

import {
  deriveRecoverySecret,
  deriveSecret,
  encodeSecret,
  formatRecoveryToken,
  formatToken,
  mintSessionId,
  tokenDigest,
} from "#server/session/token.ts";
import { StoreUnavailableError } from "#server/store/store-error.ts";
import { beforeEach, describe, expect, it } from "vitest";

import { type RedisHarness, scanKeys } from "../../kit/redis/harness.ts";
import { PARTITION, request, type World } from "../contract/world.ts";
import { openWorld } from "./fixtures.ts";

describe("a dump of Redis", () => {
  let harness: RedisHarness;
  let world: World;

  beforeEach(async () => {
    ({ harness, world } = await openWorld());
  });

  it("has no token, no secret and no key that derives one", async () => {
    const sessionId = mintSessionId(PARTITION);
    const retrySecret = randomBytes(32);
    const nonce = randomBytes(32);
    const secret = deriveSecret({ key: retrySecret, nonce });
    const recovery = deriveRecoverySecret({ key: retrySecret, nonce });
    const successorNonce = randomBytes(16);
    const successor = deriveSecret({ key: Buffer.from(secret), nonce: successorNonce });
    const recoveryToken = formatRecoveryToken(sessionId, recovery);
    const session = await world.create({
      sessionId,
      tokenDigest: tokenDigest(formatToken(sessionId, secret)),
      nonce: nonce.toString("hex"),
      recoveryDigest: tokenDigest(recoveryToken),
      request: request("create"),
    });

    await world.rotate(session, "periodic", {
      successorDigest: tokenDigest(formatToken(sessionId, successor)),
      nonce: successorNonce.toString("hex"),
      request: request("rotate"),
    });

    const dump = await dumpOf(harness);
    expect(dump).toContain(tokenDigest(formatToken(sessionId, successor)));
    for (const canary of [secret, recovery, successor, encodeSecret(retrySecret)]) {
      expect(dump).not.toContain(canary);
    }
    expect(dump).not.toContain(retrySecret.toString("hex"));
  });
});

describe("an error of the store", () => {
  it("contains none of the command's arguments, S-04", async () => {
    const { harness, world } = await openWorld();
    const session = await world.create();
    const key = harness.keys.session(PARTITION, session.sessionId);
    await harness.redis.del(key);
    await harness.redis.set(key, "not a hash");

    const error: unknown = await world.validate(session).catch((reason: unknown) => reason);

    expect(error).toBeInstanceOf(StoreUnavailableError);
    const printed = inspect(error, { depth: 10, showHidden: true });
    expect(printed).not.toContain(session.tokenDigest);
    expect(printed).not.toContain("command");
  });
});

async function dumpOf({ redis, namespace }: RedisHarness): Promise<string> {
  const parts: string[] = [];
  for (const key of await scanKeys(redis, namespace)) {
    parts.push(key, (await redis.dumpBuffer(key)).toString("latin1"));
    // A dump may be compressed, so also read the values.
    if ((await redis.type(key)) === "hash") parts.push(JSON.stringify(await redis.hgetall(key)));
    if ((await redis.type(key)) === "string") parts.push((await redis.get(key)) ?? "");
    if ((await redis.type(key)) === "stream") {
      parts.push(JSON.stringify(await redis.xrange(key, "-", "+")));
    }
  }
  return parts.join("\n");
}
