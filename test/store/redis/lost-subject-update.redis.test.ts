// P-141: the replay of a lost updateSubject exempts exactly the sessions that have its values.

import { createHash } from "node:crypto";
import { readdirSync, readFileSync } from "node:fs";
import { join } from "node:path";

import { keyDigest } from "#server/session/partition.ts";
import { encodeSessionData } from "#server/store/codec/session-codec.ts";
import { valuesDigest } from "#server/store/codec/values-digest.ts";
import type { SessionClient } from "@coatcheck/client";
import { Session } from "@coatcheck/proto";
import { describe, expect, it } from "vitest";

import { keyedConfiguration, type Keys } from "../../kit/deployment/encryption-keys.ts";
import { deployment } from "../../kit/deployment/vitest.ts";
import { withLeastPrivilege } from "../../kit/redis/acl.ts";
import { backUp } from "../../kit/redis/snapshots.ts";
import { eventually } from "../../kit/time/eventually.ts";

const [ADMIN, MEMBER] = [{ set: { role: "admin" } }, { set: { role: "member" } }];
const REMOVE = { remove: ["role"] };
const [PLAIN, ENCRYPTED] = [{ ids: [] }, { ids: ["a"], write: "a" }];

interface Change {
  readonly set?: Record<string, string>;
  readonly remove?: string[];
}

/** The attributes in the backup, then a plain update, then the calls of updateSubject. */
type Case = [backup: Change, update: Change, calls: Change[], state: string];

function absentKeys(length: number): Change {
  return { remove: Array.from({ length }, (_, index) => `key${index}`) };
}

const CASES: Record<string, Case> = {
  "the same value": [MEMBER, {}, [MEMBER], "active"],
  "many calls": [MEMBER, {}, Array<Change>(12).fill(MEMBER), "active"],
  "an unrelated update": [MEMBER, { set: { cart: "7" } }, [MEMBER], "active"],
  "a lost promotion": [MEMBER, ADMIN, [MEMBER], "active"],
  "an absent key": [{}, ADMIN, [REMOVE], "active"],
  "no key": [MEMBER, {}, [{}], "active"],
  "32 keys": [MEMBER, {}, [absentKeys(32)], "active"],
  "33 keys": [MEMBER, {}, [absentKeys(33)], "revoked"],
  "a demotion": [ADMIN, {}, [MEMBER], "revoked"],
  "a plain demotion": [ADMIN, MEMBER, [MEMBER], "revoked"],
  "a plain removal": [ADMIN, REMOVE, [REMOVE], "revoked"],
  "an empty value": [{ set: { role: "" } }, {}, [REMOVE], "revoked"],
  "a further key": [MEMBER, {}, [{ set: { ...MEMBER.set, banned: "yes" } }], "revoked"],
  "a later demotion": [ADMIN, {}, [ADMIN, MEMBER], "revoked"],
  "an earlier demotion": [ADMIN, {}, [MEMBER, absentKeys(1)], "revoked"],
};

async function setUp(keys: Keys) {
  const redis = await deployment.startRedis();
  const journal = deployment.folder();
  async function start(ownKeys = keys, directory = journal) {
    const { path } = deployment.configurationFile({
      ...keyedConfiguration(deployment, ownKeys),
      limits: { store_wait_max: "10s", event_loop_delay_max: "0s" },
    });
    const instance = await deployment.startAuthorityProcess({
      redisUrl: await withLeastPrivilege(redis.url),
      env: { COATCHECK_JOURNAL_DIR: directory, COATCHECK_CONFIG: path },
    });
    const sessions = deployment.sdk(instance);
    await sessions.ready();
    return { sessions, stop: () => instance.child.kill() };
  }
  return { redis, journal, start, first: await start() };
}

async function logIn(sessions: SessionClient, subject: string, { set = {} }: Change) {
  return (await sessions.create({ subject, attributes: set })).session.sessionId;
}

describe.each([
  { name: "plain", keys: PLAIN, laterKeys: PLAIN },
  { name: "encrypted", keys: ENCRYPTED, laterKeys: { ids: ["a", "b"], write: "b" } },
])("a lost updateSubject of $name sessions", ({ keys, laterKeys }) => {
  it.each(["the journal", "memory"])("is compared with each record, from %s", async (source) => {
    const { redis, start, first } = await setUp(keys);
    const logins = [];
    for (const [name, [backup, update, calls, state]] of Object.entries(CASES))
      logins.push({ name, update, calls, state, id: await logIn(first.sessions, name, backup) });
    const restore = await backUp(redis);
    for (const { name, id, update, calls } of logins) {
      await first.sessions.update(id, update);
      for (const call of calls) await first.sessions.updateSubject(name, call);
    }
    if (source !== "memory") await first.stop();

    await restore();

    await withLeastPrivilege(redis.url);
    const { sessions } = source === "memory" ? first : await start(laterKeys);
    for (const { name, id, state } of logins)
      expect((await eventually(() => sessions.get(id))).state, name).toBe(state);
  });

  it("leaves nothing to guess a value from, without the record and its key", async () => {
    const { redis, journal, first } = await setUp(keys);
    const sessionId = await logIn(first.sessions, "ada", MEMBER);
    await first.sessions.updateSubject("ada", MEMBER);

    const text = readdirSync(journal)
      .map((name) => readFileSync(join(journal, name)))
      .join("");
    const [key = ""] = await redis.admin.keys(`*:s:${sessionId}`);
    const salt = (await redis.admin.hget(key, "token")) ?? "";
    const attributes = new Map(Object.entries(MEMBER.set));
    const guess = valuesDigest(
      encodeSessionData({ ...Session.create(), sessionId, subject: "ada", attributes }),
      [keyDigest("ada", "role")],
    );
    for (const secret of ["member", '"role"', '"ada"', salt, guess])
      expect(text).not.toContain(secret);
    expect(
      text.includes(
        createHash("sha1")
          .update(salt + guess)
          .digest("hex"),
      ),
    ).toBe(keys === PLAIN);
  });
});

it("gives an exempt session the call's version and order, and deletes its history", async () => {
  const { redis, start, first } = await setUp(ENCRYPTED);
  const id = await logIn(first.sessions, "ada", ADMIN);
  await first.sessions.update(id, MEMBER);
  const restore = await backUp(redis);
  const { version: baseVersion } = (await first.sessions.update(id, ADMIN)).session;
  await first.sessions.updateSubject("ada", MEMBER);
  const [orderKey = ""] = await redis.admin.keys(`*:w:${id}`);
  const order = await redis.admin.hgetall(orderKey);
  await first.stop();
  await restore();

  const { sessions } = await start();

  expect(Object.fromEntries((await sessions.get(id)).attributes)).toEqual(MEMBER.set);
  expect(await sessions.history(id)).toEqual([]);
  expect(await redis.admin.hgetall(orderKey)).toEqual(order);
  await expect(sessions.update(id, { ...ADMIN, baseVersion })).rejects.toMatchObject({
    reason: "version-conflict",
  });
  await sessions.updateSubject("ada", REMOVE);
  expect((await sessions.get(id)).attributes.size).toBe(0);
});

it("revokes a session that the replaying instance cannot decrypt", async () => {
  const { redis, start, first } = await setUp(ENCRYPTED);
  const id = await logIn(first.sessions, "ada", ADMIN);
  await first.stop();
  const restore = await backUp(redis);
  const second = await start({ ids: ["a"] });
  await second.sessions.updateSubject("ada", REMOVE);
  await second.stop();
  await restore();

  await start(PLAIN);

  const [key = ""] = await redis.admin.keys(`*:s:${id}`);
  expect(await redis.admin.hget(key, "state")).toBe("R");
});

it("revokes a session that was recovered with an old value before the replay", async () => {
  const { redis, start, first } = await setUp(PLAIN);
  const { session, recoveryToken = "" } = await first.sessions.create({
    subject: "ada",
    attributes: ADMIN.set,
    idleTimeoutMs: 600_000,
  });
  await first.sessions.update(session.sessionId, { ...MEMBER, idleTimeoutMs: 1_000 });
  const restore = await backUp(redis);
  await first.sessions.updateSubject("ada", MEMBER);
  await first.stop();
  await restore();
  const unaware = (await start(PLAIN, deployment.folder())).sessions;
  await eventually(async () => (await unaware.get(session.sessionId)).state === "expired");
  const recovered = await unaware.recover(recoveryToken, { restoreVersion: 1 });
  if (!("session" in recovered)) expect.fail("The recovery failed");

  const { sessions } = await start();

  expect((await sessions.get(recovered.session.sessionId)).state).toBe("revoked");
});
