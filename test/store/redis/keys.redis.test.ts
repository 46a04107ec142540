// Checks the names, hash slots and contents of the store's Redis keys.

import { createKeySpace, HASH_TAGS } from "#server/store/redis/scripts/keys.ts";
import { beforeEach, describe, expect, it } from "vitest";

import { type RedisHarness, scanKeys } from "../../kit/redis/harness.ts";
import { PARTITION, request, START_MS, type World } from "../contract/world.ts";
import { openWorld, startHarness } from "./fixtures.ts";

const SLOTS = 16_384;

describe("the hash tags of the 16 partitions", () => {
  it("each fall into a different sixteenth of the cluster's hash slots, in order", () => {
    const sixteenths = HASH_TAGS.map((tag) => Math.floor((slotOf(tag) * 16) / SLOTS));

    expect(sixteenths).toEqual(Array.from({ length: 16 }, (_, index) => index));
  });

  it("map to the same slots in this test's CRC as in Redis", async () => {
    const harness = await startHarness();
    const { redis, keys } = harness;
    // Outside cluster mode Redis rejects CLUSTER KEYSLOT, so only the test vector below applies.
    const answers = await Promise.allSettled(
      HASH_TAGS.map((_, partition) => redis.cluster("KEYSLOT", keys.head(partition))),
    );

    for (const [partition, answer] of answers.entries()) {
      if (answer.status === "fulfilled")
        expect(answer.value).toBe(slotOf(HASH_TAGS[partition] ?? ""));
    }
    // This test vector is from the Redis Cluster specification.
    expect(slotOf("123456789")).toBe(0x31c3);
  });
});

describe("a namespace", () => {
  it.each(["a{b}:", "a b:", "{"])(
    "%j is rejected because it contains a brace or whitespace",
    (namespace) => {
      expect(() => createKeySpace(namespace)).toThrow("must not contain braces or whitespace");
    },
  );
});

describe("the Redis keys of a deployment", () => {
  let harness: RedisHarness;
  let world: World;

  beforeEach(async () => {
    ({ harness, world } = await openWorld());
  });

  it("begin with the namespace and the tag of one partition", async () => {
    await writeEveryKind(world);

    const names = await scanKeys(harness.redis, harness.namespace);

    const prefix = `${harness.namespace}{${String(HASH_TAGS[PARTITION])}}:`;
    const kinds = names.map((name) => name.slice(prefix.length).split(":")[0]);
    expect(names.filter((name) => !name.startsWith(prefix))).toEqual([]);
    expect(new Set(kinds)).toEqual(new Set(["head", "log", "p", "s", "u", "x", "r", "c"]));
  });

  it("contain no number in exponent notation, even with a generation of 16 digits", async () => {
    await writeEveryKind(world);
    const head = await harness.redis.hgetall(harness.keys.head(PARTITION));

    expect(head["gen"]).toMatch(/^\d{16}$/);
    for (const text of await everythingStored(harness)) {
      expect(text).not.toMatch(/\d(\.\d+)?e\+\d/);
    }
  });

  it("include a label's index until the last of its records expires or is deleted", async () => {
    const { redis, keys } = harness;
    const labelDigest = "label";
    await world.create({ labelDigest, policy: { absoluteTimeoutMs: 1_800_000 } });
    const longer = await world.create({ labelDigest, policy: { absoluteTimeoutMs: 7_200_000 } });
    await world.create({ labelDigest, policy: { absoluteTimeoutMs: 3_600_000 } });
    const index = keys.label(PARTITION, labelDigest);

    const expiresAt = await redis.pexpiretime(keys.session(PARTITION, longer.sessionId));
    expect(await redis.pexpiretime(index)).toBe(expiresAt);
    await world.reapAt(86_400_000);
    expect(await redis.exists(index)).toBe(0);
  });

  it("total nine after one session is created, and only one has the session id in its name", async () => {
    const { sessionId } = await world.create();

    const names = await scanKeys(harness.redis, harness.namespace);

    const kinds = names.map((name) => name.slice(name.indexOf("}") + 2).split(":")[0]);
    // The four "p" keys hold the day's counts and subjects, for the tenant and for all tenants.
    // Sessions share them.
    expect(kinds.sort()).toEqual(["c", "head", "p", "p", "p", "p", "s", "u", "x"]);
    expect(names.filter((name) => name.includes(sessionId))).toHaveLength(1);
  });

  it("include no audit trail key after all audit entries have expired", async () => {
    const method = "coatcheck.v1.SessionService/CreateSession";
    for (const caller of ["a", "a", "b"]) {
      await world.create({ subject: "", tenantId: `of-${caller}`, audit: { method, caller } });
    }
    async function trail(): Promise<readonly string[]> {
      const names = await scanKeys(harness.redis, harness.namespace);
      return names.filter((name) => name.includes(":a:"));
    }
    expect(await trail()).toHaveLength(6);

    // The first pass of the reaper adds audit entries for the expired sessions, and the second
    // deletes them.
    for (const days of [1, 32]) await world.reapAt(days * 86_400_000);

    expect(await trail()).toEqual([]);
  });

  it("drop a revoked id from the subject's index at once, and the subject's cutoff with the last id", async () => {
    const first = await world.create();
    const second = await world.create();
    await world.revokeSubject({ exceptSessionId: second.sessionId });
    async function index(): Promise<readonly string[]> {
      return (await scanKeys(harness.redis, harness.namespace)).filter((key) =>
        key.includes(":u:"),
      );
    }
    const [name = ""] = await index();

    // The subject's cutoff revoked the first session, so its id has left the index.
    expect(await world.outcome(first)).toBe("revoked");
    expect(await harness.redis.zrange(name, "0", "-1")).toEqual([second.sessionId]);
    await world.revoke(second);

    expect(await index()).toEqual([]);
    const fields = await harness.redis.hkeys(harness.keys.head(PARTITION));
    expect(fields.filter((field) => field.startsWith("cut:s:"))).toEqual([]);
  });

  it("decrement a tenant's session count once, whether the session ended or its record vanished first", async () => {
    const ended = await world.create();
    const lost = await world.create();
    const counters = harness.keys.head(PARTITION).replace(/head$/, "c");
    async function counts(): Promise<readonly string[]> {
      return await harness.redis.hvals(counters);
    }
    expect(await counts()).toEqual(["2"]);

    await world.revoke(ended);
    expect(await counts()).toEqual(["1"]);
    // Delete the records, as their TTL would if no reaper ran for the whole retention period.
    await harness.redis.del(harness.keys.session(PARTITION, ended.sessionId));
    await harness.redis.del(harness.keys.session(PARTITION, lost.sessionId));
    await world.setTime(86_400_000);
    await world.store.sessions.reap(PARTITION, 10);

    expect(await counts()).toEqual([]);
  });

  it("hold no negative count after the end of a session that an older server did not count", async () => {
    const session = await world.create();
    const queue = harness.keys.head(PARTITION).replace(/head$/, "x");
    const counters = harness.keys.head(PARTITION).replace(/head$/, "c");
    const [member = ""] = await harness.redis.zrange(queue, "0", "-1");
    await harness.redis.zrem(queue, member);
    await harness.redis.zadd(queue, "0", member.replace(/:[^:]*$/, ""));
    await harness.redis.del(counters);

    await world.revoke(session);
    await world.setTime(86_400_000);
    await world.store.sessions.reap(PARTITION, 10);

    expect(await harness.redis.exists(counters, queue)).toBe(0);
  });

  it("stop counting client cutoffs once every session that they could cover has expired", async () => {
    await world.create({ policy: { absoluteTimeoutMs: 60_000 } });
    await world.revokeTenant({ clientId: "web" });
    await world.revokeTenant({ clientId: "app", createdBeforeMs: START_MS });
    const head = harness.keys.head(PARTITION);
    async function counts(): Promise<readonly string[]> {
      const fields = Object.entries(await harness.redis.hgetall(head));
      return fields.filter(([field]) => field.startsWith("cutn:")).map(([, count]) => count);
    }
    expect(await counts()).toEqual(["2"]);

    await world.setTime(60_001);
    await world.store.sessions.reap(PARTITION, 10);

    expect(await counts()).toEqual([]);
  });

  it("retain an idempotency record for exactly ten minutes of the partition's time", async () => {
    const session = await world.create({ policy: { idleTimeoutMs: 0 } });
    await world.update(session, { request: request("update") });

    await world.setTime(599_999);
    const repeat = await world.update(session, { request: request("update") });
    await world.setTime(600_000);
    const late = await world.update(session, { request: request("update") });

    expect(repeat.kind).toBe("updated");
    expect(late).toEqual({ kind: "version-conflict", version: 2 });
  });

  it("keep a session record until its absolute deadline plus the longer of retention and recovery window", async () => {
    const { sessionId } = await world.create({
      policy: { absoluteTimeoutMs: 60_000, retentionMs: 5_000, recoveryWindowMs: 7_000 },
    });
    const key = harness.keys.session(PARTITION, sessionId);

    await world.revoke({ sessionId });

    expect(await harness.redis.pexpiretime(key)).toBe(START_MS + 67_000);
  });

  it("include no leftover index or cutoff if a record's TTL expired before the reaper ran", async () => {
    const { sessionId } = await world.create();
    await world.revokeSubject();
    await harness.redis.del(harness.keys.session(PARTITION, sessionId));

    await world.setTime(10 * 24 * 3_600_000);
    await world.store.sessions.reap(PARTITION, 10);

    const names = await scanKeys(harness.redis, harness.namespace);
    const head = await harness.redis.hkeys(harness.keys.head(PARTITION));
    expect(names.some((name) => name.includes(":u:"))).toBe(false);
    expect(head.filter((field) => field.startsWith("cut:"))).toEqual([]);
  });

  it("use more than 700 bytes for a session with 700 bytes of data (prints the measured size)", async () => {
    const { sessionId } = await world.create({
      policy: { binding: { ipAddress: "warn", userAgent: "enforce", deviceId: "off" } },
      data: Buffer.alloc(700, 1),
    });
    const key = harness.keys.session(PARTITION, sessionId);

    const bytes = Number(await harness.redis.memory("USAGE", key));
    const encoding = await harness.redis.object("ENCODING", key);

    process.stdout.write(`a session with 700 B of facts: ${bytes} B as ${String(encoding)}\n`);
    expect(bytes).toBeGreaterThan(700);
  });
});

/**
 * Runs a sequence of operations that writes sessions, indexes, events, cutoffs and idempotency
 * records.
 */
async function writeEveryKind(world: World): Promise<void> {
  const first = await world.create({ request: request("create"), recoveryDigest: "ab".repeat(32) });
  const second = await world.rotate(first, "periodic", { request: request("rotate") });
  const third = await world.rotate(second, "login");
  await world.update(first, { invalidateCaches: true, request: request("update") });
  await world.touch(third);
  await world.create({ subject: "" });
  await world.openGeneration(1);
  await world.revoke(third, { request: request("revoke") });
  await world.create();
  await world.revokeSubject({ request: request("scope") });
  await world.revokeTenant({ clientId: "web" });
  await world.revokeTenant({ createdBeforeMs: START_MS });
  await world.create();
  await world.store.sessions.reap(PARTITION, 100);
}

/** Returns every field name and value of every key, as strings. */
async function everythingStored({ redis, namespace }: RedisHarness): Promise<readonly string[]> {
  const texts: string[] = [];
  for (const key of await scanKeys(redis, namespace)) {
    switch (await redis.type(key)) {
      case "hash":
        texts.push(...Object.entries(await redis.hgetall(key)).flat());
        break;
      case "zset":
        texts.push(...(await redis.zrange(key, "0", "-1", "WITHSCORES")));
        break;
      case "string":
        texts.push((await redis.get(key)) ?? "");
        break;
      case "stream":
        texts.push(...(await redis.xrange(key, "-", "+")).flat(2));
        break;
      default:
        expect.fail(`${key} is of an unknown type`);
    }
  }
  return texts;
}

/**
 * Computes the hash slot of a tag with CRC-16/XMODEM, as the Redis Cluster specification defines.
 */
function slotOf(tag: string): number {
  let crc = 0;
  for (const byte of Buffer.from(tag)) {
    crc ^= byte << 8;
    for (let bit = 0; bit < 8; bit += 1) {
      crc = (crc & 0x8000) === 0 ? (crc << 1) & 0xffff : ((crc << 1) ^ 0x1021) & 0xffff;
    }
  }
  return crc % SLOTS;
}
