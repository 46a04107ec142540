import { randomUUID } from "node:crypto";
import { setTimeout as sleep } from "node:timers/promises";

import type { CreatedSession, SessionClient } from "@coatcheck/client";
import { describe, expect, it } from "vitest";

import { warmCache } from "../../kit/clients/sdk.js";
import { deployment } from "../../kit/deployment/vitest.js";
import { type Intercept, wrappedStore } from "../../kit/store/wrapped-store.js";
import { eventually } from "../../kit/time/eventually.js";

const ADMIN = { subject: "ada", attributes: { role: "admin", theme: "dark" } };
const DEMOTE = { set: { role: "guest" } };

async function start(intercept: Intercept = {}) {
  const authority = await deployment.startAuthority({
    drainReconnectMs: 100,
    createStore: wrappedStore(intercept),
    policies: {
      default: { maxSessionsPerSubject: 0 },
      small: { maxAttributeBytes: 20 },
      recoverable: { recoveryWindowMs: 3_600_000, historyVersions: 4, maxSessionsPerSubject: 0 },
    },
  });
  await eventually(() => authority.isReady);
  const options = { tenantId: randomUUID() };
  return {
    sessions: deployment.sdk(authority, options),
    other: deployment.sdk(authority, options),
  };
}

/** Creates a session that is idle, but can be recovered. Redis has a clock of its own. */
async function createIdle(sessions: SessionClient): Promise<CreatedSession> {
  const created = await sessions.create({ ...ADMIN, policy: "recoverable" });
  const { sessionId } = created.session;
  await sessions.update(sessionId, { set: { theme: "light" }, idleTimeoutMs: 1_000 });
  await eventually(async () => (await sessions.get(sessionId)).state === "expired");
  return created;
}

async function roleOf(sessions: SessionClient, sessionId: string) {
  return (await sessions.get(sessionId)).attributes.get("role");
}

async function recover(sessions: SessionClient, { recoveryToken }: CreatedSession) {
  const recovery = await sessions.recover(recoveryToken ?? "");
  return recovery.kind === "recovered" ? recovery.session.sessionId : expect.fail(recovery.kind);
}

describe("updateSubject", () => {
  it("changes only the given keys in every session of the subject, over several pages", async () => {
    const { sessions } = await start();
    await Promise.all(Array.from({ length: 70 }, () => sessions.create(ADMIN)));
    const revoked = await sessions.create(ADMIN);
    await sessions.revoke(revoked);
    const { session: bob } = await sessions.create({ ...ADMIN, subject: "bob" });

    const result = await sessions.updateSubject("ada", { set: { plan: "free" }, remove: ["role"] });

    const listed = (await sessions.list("ada", { pageSize: 500 })).sessions;
    expect(result).toMatchObject({ updatedCount: 70, achieved: "committed" });
    expect(listed.map(({ attributes }) => Object.fromEntries(attributes))).toEqual(
      Array.from({ length: 70 }, () => ({ theme: "dark", plan: "free" })),
    );
    expect(await roleOf(sessions, bob.sessionId)).toBe("admin");
    expect(await sessions.updateSubject(42, DEMOTE)).toMatchObject({ updatedCount: 0 });
  });

  it("invalidates its own cache at once, and other caches through changed events", async () => {
    const { sessions, other } = await start();
    const token = (await sessions.create(ADMIN)).token.reveal();
    await Promise.all([warmCache(sessions, token), warmCache(other, token)]);
    async function cachedRole(client: SessionClient) {
      const result = await client.validate(token);
      return result.kind === "valid" && result.session.attributes.get("role");
    }

    await sessions.updateSubject("ada", DEMOTE);

    expect(await cachedRole(sessions)).toBe("guest");
    await eventually(async () => (await cachedRole(other)) === "guest");
  });

  it("invalidates a cache that read the session again before it was changed, even if the call fails later", async () => {
    let announcements = 0;
    const { sessions, other }: Awaited<ReturnType<typeof start>> = await start({
      before: async (method) => {
        if (method === "announceChange" && ++announcements === 2) throw new Error("a crash");
        if (method !== "update") return;
        await eventually(() => other.peek(token) === undefined);
        await warmCache(other, token);
      },
    });
    const token = (await sessions.create(ADMIN)).token.reveal();
    await warmCache(other, token);

    await expect(sessions.updateSubject("ada", DEMOTE)).rejects.toMatchObject({
      applied: "unknown",
    });

    await eventually(() => other.peek(token) === undefined);
    expect(await other.validate(token)).toMatchObject({ session: { version: 2 } });
  });

  it("covers a recoverable session, whose history cannot restore the old role", async () => {
    const { sessions } = await start();
    const idle = await createIdle(sessions);

    expect(await sessions.updateSubject("ada", DEMOTE)).toMatchObject({ updatedCount: 1 });

    expect((await sessions.get(idle.session.sessionId)).state).toBe("expired");
    await expect(
      sessions.recover(idle.recoveryToken ?? "", { restoreVersion: 1 }),
    ).rejects.toMatchObject({ reason: "invalid-field" });
    expect(await roleOf(sessions, await recover(sessions, idle))).toBe("guest");
  });

  it("deletes the history of a session that has the new value already", async () => {
    const { sessions } = await start();
    const { sessionId } = (await sessions.create({ ...ADMIN, policy: "recoverable" })).session;
    await sessions.update(sessionId, DEMOTE);

    await sessions.updateSubject("ada", DEMOTE);

    expect(await sessions.history(sessionId)).toEqual([]);
  });

  it("covers a session that is recovered twice during the call", async () => {
    const intercept: Intercept = {};
    const { sessions } = await start(intercept);
    let latest = await createIdle(sessions);
    let recoveries = 0;
    intercept.before = async (method, command) => {
      const { includesRecoverable = false } = (command ?? {}) as { includesRecoverable?: boolean };
      if (method !== "update" || !includesRecoverable || recoveries === 2) return;
      recoveries += 1;
      const { sessionId } = latest.session;
      await eventually(async () => (await sessions.get(sessionId)).state === "expired");
      const recovery = await sessions.recover(latest.recoveryToken ?? "");
      latest = recovery.kind === "recovered" ? recovery : expect.fail(recovery.kind);
    };

    await sessions.updateSubject("ada", DEMOTE);

    expect([recoveries, await roleOf(sessions, latest.session.sessionId)]).toEqual([2, "guest"]);
  });

  it("covers a recovery that has already copied the old role", async () => {
    const intercept: Intercept = {};
    const { sessions } = await start(intercept);
    const idle = await createIdle(sessions);
    intercept.before = async (method) => {
      if (method !== "create") return;
      intercept.before = undefined;
      await sessions.updateSubject("ada", DEMOTE);
    };

    expect(await roleOf(sessions, await recover(sessions, idle))).toBe("guest");
  });

  it("covers or refuses a login that copies a session which has not changed yet", async () => {
    const intercept: Intercept = {};
    const { sessions } = await start(intercept);
    const old = await sessions.create(ADMIN);
    let [loginMarker, copyId] = ["", ""];
    intercept.before = async (method) => {
      if (method !== "list") return;
      intercept.before = undefined;
      loginMarker = await sessions.beginLogin();
      await sessions.revoke(old, { reason: "replaced" });
      await sleep(2);
      copyId = (await sessions.create({ ...ADMIN, loginMarker })).session.sessionId;
    };

    await sessions.updateSubject("ada", DEMOTE);

    expect(await roleOf(sessions, copyId)).toBe("guest");
    await expect(sessions.create({ ...ADMIN, loginMarker })).rejects.toMatchObject({
      reason: "session-not-live",
    });
  });

  it("does not undo a later change when it is retried", async () => {
    const { sessions } = await start();
    const { sessionId } = (await sessions.create(ADMIN)).session;
    await sessions.updateSubject("ada", { ...DEMOTE, requestId: "first" });
    await sessions.updateSubject("ada", { set: { role: "editor" } });

    await sessions.updateSubject("ada", { ...DEMOTE, requestId: "first" });

    expect(await roleOf(sessions, sessionId)).toBe("editor");
  });

  it("changes the other sessions if one has no capacity, and reports a partial change", async () => {
    const { sessions } = await start();
    await sessions.create({ ...ADMIN, policy: "small" });
    const { sessionId } = (await sessions.create(ADMIN)).session;

    const call = sessions.updateSubject("ada", { set: { role: "suspended" } });

    await expect(call).rejects.toMatchObject({ reason: "invalid-field", applied: "unknown" });
    await expect(call).rejects.toThrow(/max_attribute_bytes.*sessions that have the change: 1/);
    expect(await roleOf(sessions, sessionId)).toBe("suspended");
  });
});
