// P-141: no session keeps its old values if Redis loses an acknowledged updateSubject.

import { readdirSync, readFileSync } from "node:fs";
import { join } from "node:path";

import type { SessionClient } from "@coatcheck/client";
import { describe, expect, it } from "vitest";

import { productionDeployment as deployment } from "../../kit/deployment/vitest.ts";
import { withLeastPrivilege } from "../../kit/redis/acl.ts";
import { backUp } from "../../kit/redis/snapshots.ts";
import { eventually } from "../../kit/time/eventually.ts";

const ADMIN = { subject: "ada", attributes: { role: "admin" } };
const DEMOTE = { set: { role: "guest" } };
const ENDED = {
  state: "revoked",
  ended: { reason: "security-policy", initiatingEntity: "system" },
};

async function startInstance(redisUrl: string, env: Record<string, string> = {}) {
  const instance = await deployment.startAuthorityProcess({ redisUrl, env });
  const sessions = deployment.sdk(instance, { deadlineMs: 30_000 });
  await eventually(() => sessions.list("ada"));
  return { ...instance, sessions };
}

async function liveRoles(sessions: SessionClient) {
  const page = await eventually(() => sessions.list("ada"));
  return page.sessions.map(({ attributes }) => attributes.get("role"));
}

describe("updateSubject", () => {
  it("leaves no admin after a Sentinel failover to a lagging replica, and logs the loss", async () => {
    const redis = await deployment.startRedis({
      topology: "sentinel",
      replicas: 1,
      downAfterMs: [1_000, 60_000, 60_000],
    });
    const { sessions, child } = await startInstance(redis.url);
    const { session } = await sessions.create(ADMIN);
    await sessions.create({ subject: "bob" });
    await sessions.updateSubject("bob", DEMOTE);
    const old = await redis.primary();

    const resumeReplicas = await redis.isolate(old);
    await sessions.updateSubject("ada", DEMOTE);
    await old.kill();
    resumeReplicas();
    await eventually(async () => (await redis.primary()) !== old);

    expect(await liveRoles(sessions)).toEqual([]);
    expect(await sessions.get(session.sessionId)).toMatchObject(ENDED);
    expect((await eventually(() => sessions.list("bob"))).sessions).toHaveLength(1);
    await eventually(() => (child.stdout + child.stderr).includes('"lost":1,"said":1'));
  });

  it("ends only the sessions that lost the change in a restore, however often it is replayed", async () => {
    const redis = await deployment.startRedis();
    const url = await withLeastPrivilege(redis.url);
    const journal = deployment.folder();
    const env = { COATCHECK_JOURNAL_DIR: journal };
    const before = await startInstance(url, env);
    const { session } = await before.sessions.create(ADMIN);
    const bob = await before.sessions.create({ ...ADMIN, subject: "bob" });
    await before.sessions.updateSubject("bob", DEMOTE);
    const restore = await backUp(redis);
    await before.sessions.updateSubject("ada", DEMOTE);
    await before.sessions.update(bob.session.sessionId, {
      set: { a: "b" },
      invalidateCaches: true,
    });
    await before.child.kill();
    await restore();
    await withLeastPrivilege(redis.url);

    const { sessions } = await startInstance(url, env);
    expect(await sessions.get(session.sessionId)).toMatchObject(ENDED);
    await sessions.create({ subject: "ada", attributes: DEMOTE.set });
    await (
      await backUp(redis)
    )();
    await withLeastPrivilege(redis.url);

    expect(await liveRoles(sessions)).toEqual(["guest"]);
    expect((await eventually(() => sessions.list("bob"))).sessions).toHaveLength(1);
    const text = readdirSync(journal).map((name) => readFileSync(join(journal, name), "utf8"));
    expect(text.join("")).toContain(session.sessionId);
    expect(text.join("")).not.toMatch(/guest|"ada"/);
  });

  it("is recognized as a retry by another instance, which waits for the propagation", async () => {
    const { url } = await deployment.startRedis();
    const [one, other] = await Promise.all([startInstance(url), startInstance(url)]);
    const promotion = { set: ADMIN.attributes, requestId: "promotion" };
    await one.sessions.updateSubject("ada", promotion);
    await one.sessions.create({ subject: "ada", attributes: DEMOTE.set });

    const retry = await other.sessions.updateSubject("ada", {
      ...promotion,
      propagation: "everywhere",
    });

    expect(retry.achieved).toBe("everywhere");
    expect(await liveRoles(other.sessions)).toEqual(["guest"]);
  });
});
