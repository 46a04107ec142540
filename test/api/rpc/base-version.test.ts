import { randomUUID } from "node:crypto";
import { setTimeout as sleep } from "node:timers/promises";

import { formatToken, randomSecret } from "#server/session/token.ts";
import type { CreateOptions, SessionAuthorityError } from "@coatcheck/client";
import { describe, expect, it } from "vitest";

import { deployment } from "../../kit/deployment/vitest.ts";
import { type Intercept, wrappedStore } from "../../kit/store/wrapped-store.ts";
import { eventually } from "../../kit/time/eventually.ts";

const DEMOTE = { set: { role: "guest" } };
const REPLACED = { reason: "replaced", initiatingEntity: "user" } as const;
const CONFLICT = { reason: "version-conflict", applied: "no" };

async function start(options: Partial<CreateOptions> = {}) {
  const intercept: Intercept = {};
  const authority = await deployment.startAuthority({
    drainReconnectMs: 100,
    createStore: wrappedStore(intercept),
    policies: { default: { maxPrivateAttributeBytes: 10, recoveryWindowMs: 3_600_000 } },
  });
  await eventually(() => authority.isReady);
  const sessions = deployment.sdk(authority, { tenantId: randomUUID() });
  const first = { attributes: { role: "admin" }, privateAttributes: { key: "k0" }, ...options };
  const created = await sessions.create({ ...first, subject: "ada" });
  async function secretsOf({ session }: typeof created) {
    return Object.fromEntries(await sessions.getPrivate(session.sessionId));
  }
  return { sessions, intercept, created, ...created, id: created.session.sessionId, secretsOf };
}

describe("an update with a base version (P-142)", () => {
  it("conflicts only with a later updateSubject", async () => {
    const { sessions, id } = await start();
    await sessions.update(id, { set: { cart: "1" } });
    await sessions.update(id, { set: { cart: "2" }, baseVersion: 1 });
    await sessions.updateSubject("ada", DEMOTE);

    const stale = sessions.update(id, { set: { role: "admin" }, baseVersion: 3 });

    await expect(stale).rejects.toMatchObject(CONFLICT);
    const { session } = await sessions.update(id, { set: { cart: "3" }, baseVersion: 4 });
    expect(Object.fromEntries(session.attributes)).toEqual({ role: "guest", cart: "3" });
  });

  it("succeeds without effect as an idempotent retry", async () => {
    const { sessions, id } = await start();
    const update = { set: { role: "owner" }, baseVersion: 1, requestId: "once" };
    await sessions.update(id, update);
    await sessions.updateSubject("ada", DEMOTE);

    expect((await sessions.update(id, update)).session.attributes.get("role")).toBe("guest");
  });

  it("succeeds in a session that was recovered after an updateSubject", async () => {
    const { sessions, id, recoveryToken } = await start({ idleTimeoutMs: 1_000 });
    await sessions.updateSubject("ada", DEMOTE);
    await eventually(async () => (await sessions.get(id)).state === "expired");
    const recovery = await sessions.recover(recoveryToken ?? "");
    const { sessionId } = recovery.kind === "recovered" ? recovery.session : expect.fail();

    const { session } = await sessions.update(sessionId, { set: { cart: "1" }, baseVersion: 1 });

    expect(session.version).toBe(2);
  });
});

describe("a creation with a predecessor (P-143)", () => {
  it("inherits its private attributes, and leaves one session to list", async () => {
    const { sessions, created, token, id, secretsOf } = await start();
    await sessions.revoke(created, REPLACED);

    const successor = await sessions.create({ subject: "ada", predecessor: { token } });

    expect(await secretsOf(successor)).toEqual({ key: "k0" });
    expect(successor.session.replacesSessionId).toBe(id);
    expect((await sessions.list("ada", { pageSize: 1 })).nextPageToken).toBeUndefined();
  });

  it.each([
    ["is live", undefined, "ada"],
    ["was logged out", { ...REPLACED, reason: "user-logout" }, "ada"],
    ["was replaced by the system", { ...REPLACED, initiatingEntity: "system" }, "ada"],
    ["is another subject's", REPLACED, "bob"],
  ] as const)("inherits nothing if that session %s", async (_, cause, subject) => {
    const { sessions, created, token, secretsOf } = await start();
    if (cause !== undefined) await sessions.revoke(created, cause);

    const other = await sessions.create({ subject, predecessor: { token } });

    expect([await secretsOf(other), other.session.replacesSessionId]).toEqual([{}, ""]);
  });

  it("inherits nothing without that session's secret", async () => {
    const { sessions, created, id, secretsOf } = await start();
    await sessions.revoke(created, REPLACED);
    const token = formatToken(id, randomSecret());

    const other = await sessions.create({ subject: "ada", predecessor: { token } });

    expect(await secretsOf(other)).toEqual({});
  });

  it("is refused for a malformed token", async () => {
    const { sessions } = await start();

    const creation = sessions.create({ subject: "ada", predecessor: { token: "x" } });

    await expect(creation).rejects.toMatchObject({ reason: "invalid-field" });
  });

  it("conflicts with an updateSubject between its read and its write", async () => {
    const { sessions, intercept, created, token, id } = await start();
    await sessions.revoke(created, REPLACED);
    intercept.before = async (method) => {
      if (method === "create") await sessions.updateSubject("ada", DEMOTE);
    };

    const creation = sessions.create({ subject: "ada", predecessor: { token, baseVersion: 1 } });

    await expect(creation).rejects.toMatchObject(CONFLICT);
    expect((await sessions.get(id)).attributes.get("role")).toBe("guest");
    expect((await sessions.list("ada")).sessions).toEqual([]);
  });

  it.each([
    { continuesLogin: true, revokesDevice: false, expected: "active" },
    { continuesLogin: false, revokesDevice: false, expected: "session-not-live" },
    { continuesLogin: true, revokesDevice: true, expected: "session-not-live" },
  ])(
    "with a marker from before updateSubject: %j",
    async ({ continuesLogin, revokesDevice, expected }) => {
      const { sessions, created, token } = await start({ device: { id: "phone" } });
      const loginMarker = await sessions.beginLogin();
      await sessions.revoke(created, REPLACED);
      await sessions.updateSubject("ada", DEMOTE);
      if (revokesDevice) await sessions.revokeSubject("ada", { deviceId: "phone" });
      const predecessor = { token, baseVersion: 2, continuesLogin };

      const result = await sessions.create({ subject: "ada", loginMarker, predecessor }).then(
        ({ session }) => session.state,
        (error: unknown) => (error as SessionAuthorityError).reason,
      );

      expect(result).toBe(expected);
    },
  );

  it("is changed if it follows each announcement of an updateSubject", async () => {
    const { sessions, intercept, created } = await start();
    let current = created;
    intercept.before = async (method) => {
      if (method !== "list" || current.session.attributes.get("role") !== "admin") return;
      const { token, session } = current;
      const { attributes, version: baseVersion } = await sessions.get(session.sessionId);
      await sessions.revoke(current, REPLACED);
      // A later creation time than the announcement's.
      await sleep(3);
      const predecessor = { token, baseVersion };
      current = await sessions.create({ subject: "ada", attributes, predecessor });
    };

    await sessions.updateSubject("ada", DEMOTE);

    expect((await sessions.get(current.session.sessionId)).attributes.get("role")).toBe("guest");
  });

  it("is changed by the retry of an updateSubject that missed its predecessor", async () => {
    const { sessions, intercept, created, token } = await start();
    await sessions.revoke(created, REPLACED);
    const demotion = { ...DEMOTE, requestId: "demote" };
    intercept.before = (method) => {
      if (method === "update") throw new Error("the attempt stops here");
    };
    await expect(sessions.updateSubject("ada", demotion)).rejects.toThrow();
    intercept.before = undefined;
    const login = { subject: "ada", attributes: { role: "admin" } };
    const { session } = await sessions.create({ ...login, predecessor: { token, baseVersion: 1 } });

    await sessions.updateSubject("ada", demotion);

    expect((await sessions.get(session.sessionId)).attributes.get("role")).toBe("guest");
  });

  it("keeps a spent value out through several logins, at no cost to the size limit", async () => {
    const { sessions, created, secretsOf } = await start();
    let current = created;
    for (const key of ["1234567", "7654321"]) {
      await sessions.update(current.session.sessionId, { setPrivate: { key } });
      await sessions.revoke(current, REPLACED);
      const predecessor = { token: current.token };
      const privateAttributes = { key: "k0" };
      current = await sessions.create({ subject: "ada", predecessor, privateAttributes });
      expect(await secretsOf(current)).toEqual({ key });
    }
  });

  it("does not bring back a value that an update has removed", async () => {
    const { sessions, created, token, id, secretsOf } = await start();
    await sessions.update(id, { removePrivate: ["key"] });
    await sessions.revoke(created, REPLACED);

    const login = { subject: "ada", predecessor: { token }, privateAttributes: { key: "k0" } };

    expect(await secretsOf(await sessions.create(login))).toEqual({});
  });
});
