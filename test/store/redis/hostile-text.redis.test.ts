// Redis only: the scripts treat a caller's strings as data, and return them unchanged (S-34).

import { subjectPartition } from "#server/session/partition.ts";
import { mintSessionId } from "#server/session/token.ts";
import { beforeAll, describe, expect, inject, it } from "vitest";

import { suiteDeployment } from "../../kit/deployment/vitest.ts";
import { createRedisHarness, type RedisHarness, scanKeys } from "../../kit/redis/harness.ts";
import { cause, request, World } from "../contract/world.ts";

const AUDIT_METHOD = "coatcheck.v1.SessionService/CreateSession";

describe("hostile text", () => {
  const suite = suiteDeployment();
  let harness: RedisHarness;
  let world: World;

  beforeAll(async () => {
    harness = suite.use(await createRedisHarness(inject("redisUrl")));
    world = await World.open(async () => await Promise.resolve(harness));
  });

  it.each([
    ["line ends", "\r\n+OK\r\n$3\r\nfoo\r\n-ERR x"],
    ["a NUL", "before\0after"],
    ["quotes and escapes", `"'\\"]]--[[ \u001b[31m \\n \\u0000`],
    ["hash tags", "{18}:head}{{h9}"],
    ["all planes", "ÿ\u0080\u2028\uFEFF\u{10FFFF}🧥"],
    ["Lua", "redis.call('FLUSHALL') %s %d %z ${x}"],
    ["words that a record has", "cut:a - 0 1-1 state A"],
    ["60,000 bytes", "x{}\r\n".repeat(12_000)],
  ])("of %s comes back unchanged from every field of every script", async (_what, text) => {
    const { store } = harness;
    const tenantId = `t${text}`;
    const partition = subjectPartition(tenantId, text);
    const audit = { method: AUDIT_METHOD, caller: text };
    const reasons = { ...cause("account-disabled"), reasonUser: text, reasonAdmin: text };
    const keysBefore = await scanKeys(harness.redis, harness.namespace);

    const created = await store.sessions.create(
      world.createCommand({
        sessionId: mintSessionId(partition),
        tenantId,
        subject: text,
        clientId: text,
        device: { id: text, ipAddress: text, userAgent: text },
        data: Buffer.from(text),
        request: request(text),
        audit,
      }),
    );
    if (created.kind !== "created") expect.fail(created.kind);
    await world.update(created, { data: Buffer.from(`${text}2`), audit });
    const credential = { ...created, tokenDigest: created.tokenDigest };
    const valid = await world.validate(credential, { tenantId });
    const listed = await store.sessions.list({
      tenantId,
      subject: text,
      limit: 10,
      after: undefined,
    });
    await store.sessions.revokeScope({
      partition,
      scope: { kind: "subject", tenantId, subject: text, exceptSessionId: undefined },
      cause: reasons,
      request: request(`${text} again`),
      eventId: text,
      audit,
    });
    const ended = await store.sessions.read(created.sessionId);
    await store.audit.appendDenied(partition, [
      {
        ...audit,
        eventId: text,
        tenantId,
        sessionId: created.sessionId,
        reasonAdmin: text,
        statusCode: 7,
      },
    ]);
    const read = { partition, before: undefined, limit: 10 };
    const { entries: trail } = await store.audit.read({ ...read, stream: "audit" });
    const { entries: denied } = await store.audit.read({ ...read, stream: "denied" });
    const { events } = await store.log.pull(partition, created.revision, 10);

    expect(valid.outcome).toBe("valid");
    expect(valid.record?.data.toString("utf8")).toBe(`${text}2`);
    expect(listed.records.map(({ sessionId }) => sessionId)).toEqual([created.sessionId]);
    expect(ended).toMatchObject({ state: "revoked", end: { reasonUser: text } });
    expect(trail.slice(0, 3)).toMatchObject([
      { eventId: text, reasonAdmin: text, caller: text, tenantId, subject: text },
      { caller: text, tenantId, subject: text },
      { caller: text, tenantId, subject: text },
    ]);
    expect(denied[0]).toMatchObject({ eventId: text, reasonAdmin: text, caller: text, tenantId });
    expect(events.at(-1)).toMatchObject({ eventId: text, tenantId, target: { subject: text } });
    // No key contains a caller's string: new keys are named by digests and ids.
    const added = (await scanKeys(harness.redis, harness.namespace)).filter(
      (key) => !keysBefore.includes(key),
    );
    expect(added.filter((key) => !/^t\w+:\{\w\w\}:[\w:-]+$/.test(key))).toEqual([]);
  });
});
