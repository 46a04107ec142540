import { randomUUID } from "node:crypto";
import { setTimeout as sleep } from "node:timers/promises";

import type { CreatedSession, SessionClient } from "@coatcheck/client";
import { describe, expect, it } from "vitest";

import { warmCache } from "../../kit/clients/sdk.ts";
import { deployment } from "../../kit/deployment/vitest.ts";
import { type Intercept, wrappedStore } from "../../kit/store/wrapped-store.ts";
import { eventually } from "../../kit/time/eventually.ts";

const ADMIN = { subject: "ada", attributes: { role: "admin", theme: "dark" } };
const GUEST = { subject: "ada", attributes: { role: "guest" } };
const DEMOTE = { set: { role: "guest" } };
const PROMOTE = { set: { role: "admin" }, requestId: "promotion" };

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
    impatient: deployment.sdk(authority, { ...options, deadlineMs: 50 }),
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

/** Runs a call that fails before it has changed a session. */
async function interrupt(intercept: Intercept, call: () => Promise<unknown>) {
  intercept.before = (method) => {
    if (method === "list") throw new Error("a crash");
  };
  await expect(call()).rejects.toMatchObject({ applied: "unknown" });
  intercept.before = undefined;
  // Later sessions get a later creation time.
  await sleep(2);
}

/** Runs `action` before the next call of a store method. */
function beforeNext(intercept: Intercept, name: string, action: () => unknown) {
  intercept.before = async (method) => {
    if (method !== name) return;
    intercept.before = undefined;
    await action();
  };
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

  it("finishes although the subject logs in during every pass", async () => {
    const intercept: Intercept = {};
    const { sessions } = await start(intercept);
    intercept.before = async (method) => {
      if (method === "announceChange") await sessions.create(ADMIN);
    };

    expect(await sessions.updateSubject("ada", DEMOTE)).toMatchObject({ updatedCount: 2 });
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

  it("deletes the history although it names no key", async () => {
    const { sessions } = await start();
    const { sessionId } = (await sessions.create({ ...ADMIN, policy: "recoverable" })).session;
    await sessions.update(sessionId, DEMOTE);

    await sessions.updateSubject("ada", {});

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

  it("refuses a login that copies a session which was created during the call", async () => {
    const intercept: Intercept = {};
    const { sessions } = await start(intercept);
    let [late, loginMarker]: [CreatedSession | undefined, string] = [undefined, ""];
    intercept.after = async (method) => {
      if (method !== "list") return;
      if (late === undefined) late = await sessions.create(ADMIN);
      else if (loginMarker === "") {
        // The second pass has found the session, and has not changed it yet.
        loginMarker = await sessions.beginLogin();
        await sessions.revoke(late, { reason: "replaced" });
      }
    };

    await sessions.updateSubject("ada", DEMOTE);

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

describe("a retry of a completed updateSubject", () => {
  it.each(["a demotion", "a revocation"])("does not promote a login after %s", async (cause) => {
    const { sessions } = await start();
    await sessions.create(GUEST);
    const first = await sessions.updateSubject("ada", PROMOTE);
    await (cause === "a demotion"
      ? sessions.updateSubject("ada", DEMOTE)
      : sessions.revokeSubject("ada"));
    const { session: phone } = await sessions.create(GUEST);

    const retry = await sessions.updateSubject("ada", PROMOTE);

    expect(await roleOf(sessions, phone.sessionId)).toBe("guest");
    expect(retry).toMatchObject({ updatedCount: 1, revision: first.revision });
  });

  it("refuses no login", async () => {
    const { sessions } = await start();
    await sessions.updateSubject("ada", PROMOTE);
    const loginMarker = await sessions.beginLogin();

    await sessions.updateSubject("ada", PROMOTE);

    expect((await sessions.create({ ...ADMIN, loginMarker })).session.state).toBe("active");
  });

  it("is refused with other arguments, and is a new call for another subject", async () => {
    const { sessions } = await start();
    await sessions.updateSubject("ada", PROMOTE);
    await sessions.create({ ...GUEST, subject: "bob" });

    await expect(sessions.updateSubject("ada", { ...PROMOTE, ...DEMOTE })).rejects.toMatchObject({
      reason: "request-id-reused",
      applied: "no",
    });
    expect(await sessions.updateSubject("bob", PROMOTE)).toMatchObject({ updatedCount: 1 });
  });
});

describe("an updateSubject that takes longer than the client's deadlineMs", () => {
  it("finishes, unless the call has a deadline of its own", async () => {
    const intercept: Intercept = {};
    const { sessions, impatient } = await start(intercept);
    await sessions.create(ADMIN);
    beforeNext(intercept, "list", () => sleep(200));

    expect(await impatient.updateSubject("ada", DEMOTE)).toMatchObject({ updatedCount: 1 });
  });

  it("names the remedies if it times out", async () => {
    const intercept: Intercept = {};
    const { sessions } = await start(intercept);
    await sessions.create(ADMIN);
    const stall = Promise.withResolvers();
    beforeNext(intercept, "list", () => stall.promise);

    const call = sessions.updateSubject("ada", { ...DEMOTE, deadlineMs: 500 });

    await expect(call).rejects.toMatchObject({ reason: "timeout", applied: "unknown" });
    await expect(call).rejects.toThrow(/requestId.*deadlineMs.*revokeSubject/);
    stall.resolve(undefined);
  });
});

describe("a retry of an incomplete updateSubject", () => {
  it("continues where the last attempt stopped, and changes each session once", async () => {
    const intercept: Intercept = {};
    const { sessions } = await start(intercept);
    for (let count = 0; count < 600; count += 50)
      await Promise.all(Array.from({ length: 50 }, () => sessions.create(ADMIN)));
    const demotion = { ...DEMOTE, requestId: "demotion" };
    let result;

    for (let attempt = 0; attempt < 5 && result === undefined; attempt += 1) {
      let pages = 0;
      intercept.before = (method) => {
        if (method === "list" && ++pages > 6) throw new Error("out of time");
      };
      result = await sessions.updateSubject("ada", demotion).catch(() => undefined);
    }

    intercept.before = undefined;
    expect(result).toMatchObject({ updatedCount: 600 });
    const first = await sessions.list("ada", { pageSize: 500 });
    const second = await sessions.list("ada", { pageSize: 500, pageToken: first.nextPageToken });
    const states = [...first.sessions, ...second.sessions].map(
      ({ version, attributes }) => `${version} ${attributes.get("role")}`,
    );
    expect(states).toEqual(Array.from({ length: 600 }, () => "2 guest"));
  });

  it("writes only the keys that no later call has changed", async () => {
    const intercept: Intercept = {};
    const { sessions } = await start(intercept);
    const { session: laptop } = await sessions.create(GUEST);
    const promotion = { ...PROMOTE, set: { role: "admin", plan: "pro" } };
    await interrupt(intercept, () => sessions.updateSubject("ada", promotion));
    await sessions.updateSubject("ada", DEMOTE);
    const { session: phone } = await sessions.create(GUEST);

    await sessions.updateSubject("ada", promotion);

    const { attributes } = await sessions.get(laptop.sessionId);
    expect(Object.fromEntries(attributes)).toEqual({ role: "guest", plan: "pro" });
    expect((await sessions.get(phone.sessionId)).version).toBe(1);
  });

  it("changes the copy of a session that was regenerated in between", async () => {
    const intercept: Intercept = {};
    const { sessions } = await start(intercept);
    const old = await sessions.create(ADMIN);
    const demotion = { ...DEMOTE, requestId: "demotion" };
    await interrupt(intercept, () => sessions.updateSubject("ada", demotion));
    await sessions.revoke(old, { reason: "replaced" });
    const { session: copy } = await sessions.create(ADMIN);

    await sessions.updateSubject("ada", demotion);

    expect(await roleOf(sessions, copy.sessionId)).toBe("guest");
  });

  it("does not undo a later call in a session that was regenerated after that call", async () => {
    const intercept: Intercept = {};
    const { sessions } = await start(intercept);
    const old = await sessions.create(GUEST);
    await interrupt(intercept, () => sessions.updateSubject("ada", PROMOTE));
    await sessions.updateSubject("ada", { remove: ["role"] });
    await sessions.revoke(old, { reason: "replaced" });
    const { session: copy } = await sessions.create({ subject: "ada" });

    await sessions.updateSubject("ada", PROMOTE);

    expect(await roleOf(sessions, copy.sessionId)).toBeUndefined();
  });

  it("does not undo a later call that is still running", async () => {
    const intercept: Intercept = {};
    const { sessions } = await start(intercept);
    const { session } = await sessions.create(GUEST);
    await interrupt(intercept, () => sessions.updateSubject("ada", PROMOTE));
    beforeNext(intercept, "update", () => {
      beforeNext(intercept, "announceChange", () => sessions.updateSubject("ada", PROMOTE));
    });

    await sessions.updateSubject("ada", DEMOTE);

    expect(await roleOf(sessions, session.sessionId)).toBe("guest");
  });

  it("does not rely on a later call that is incomplete", async () => {
    const intercept: Intercept = {};
    const { sessions } = await start(intercept);
    const { session } = await sessions.create(ADMIN);
    const demotion = { ...DEMOTE, requestId: "demotion" };
    await interrupt(intercept, () => sessions.updateSubject("ada", demotion));
    await interrupt(intercept, () => sessions.updateSubject("ada", DEMOTE));

    await sessions.updateSubject("ada", demotion);

    expect(await roleOf(sessions, session.sessionId)).toBe("guest");
  });
});

it("does not let a slow updateSubject undo a later one", async () => {
  const intercept: Intercept = {};
  const { sessions } = await start(intercept);
  const { session } = await sessions.create(GUEST);
  beforeNext(intercept, "list", () => sessions.updateSubject("ada", DEMOTE));

  expect(await sessions.updateSubject("ada", PROMOTE)).toMatchObject({ updatedCount: 0 });

  expect(await roleOf(sessions, session.sessionId)).toBe("guest");
});
