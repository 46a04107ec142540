// S-65: a login with a marker is refused if a later revocation covers it.

import { randomUUID } from "node:crypto";

import { subjectPartition } from "#server/session/partition.ts";
import type { Revision } from "#server/session/revision.ts";
import type { CreateCommand } from "#server/store/commands/create-session.ts";
import type { RevocationLog } from "#server/store/revocation-log.ts";
import type { CreateOptions, SessionClient } from "@coatcheck/client";
import { RevokeAllSessionsRequest, RotationTrigger } from "@coatcheck/proto";
import { describe, expect, it } from "vitest";

import { validationOutcome } from "../../kit/clients/sdk.ts";
import { failure, invoke } from "../../kit/clients/session-api.ts";
import type { Instance, InstanceOptions } from "../../kit/deployment/deployment.ts";
import { deployment } from "../../kit/deployment/vitest.ts";
import { wrappedStore } from "../../kit/store/wrapped-store.ts";
import { eventually } from "../../kit/time/eventually.ts";

async function start(options: InstanceOptions = {}) {
  const authority = await deployment.startAuthority({
    drainReconnectMs: 100,
    policies: { single: { maxSessionsPerSubject: 1 } },
    ...options,
  });
  await eventually(() => authority.isReady);
  const tenantId = randomUUID();
  const sessions = deployment.sdk(authority, { tenantId });
  return { authority, sessions, tenantId };
}

function refused(cause: string, reason = "session-not-live") {
  return { reason, applied: "no", metadata: new Map([["login_marker", cause]]) };
}

/** Finds a name whose sessions are in the given partition. */
function nameIn(partition: number, partitionOf: (name: string) => number): string {
  for (let index = 0; ; index += 1) if (partitionOf(`n${index}`) === partition) return `n${index}`;
}

/** Appends events about a single session to the partition of "ada". */
async function appendEvents(sessions: SessionClient, count: number): Promise<void> {
  const { sessionId } = (await sessions.create({ subject: "ada" })).session;
  for (let index = 0; index < count; index += 1) {
    await sessions.update(sessionId, { set: { n: String(index) }, invalidateCaches: true });
  }
}

type Step = (sessions: SessionClient, authority: Instance) => Promise<unknown>;

const LOGINS: Record<string, (sessions: SessionClient, login: CreateOptions) => Promise<unknown>> =
  {
    create: (sessions, login) => sessions.create({ subject: "ada", clientId: "shop", ...login }),
    bind: async (sessions, { loginMarker = "" }) => {
      const { token } = await sessions.create({ clientId: "shop" });
      const bound = await sessions.rotate(token, {
        trigger: "login",
        bindSubject: "ada",
        loginMarker,
      });
      expect(bound.kind).toBe("rotated");
    },
  };

describe.each(Object.entries(LOGINS))("a login marker in %s", (_name, logIn) => {
  it.each<[string, string, Step]>([
    ["the subject, which has no session", "revoked", (s) => s.revokeSubject("ada")],
    [
      "all but one of the subject's sessions",
      "revoked",
      async (s) => {
        const { sessionId } = (await s.create({ subject: "ada" })).session;
        await s.revokeSubject("ada", { exceptSessionId: sessionId });
      },
    ],
    ["one of the subject's devices", "changed", (s) => s.revokeSubject("ada", { deviceId: "d" })],
    ["the subject's role", "changed", (s) => s.updateSubject("ada", { remove: ["role"] })],
    ["the tenant", "revoked", (s) => s.revokeTenant()],
    ["the login's client id", "revoked", (s) => s.revokeTenant({ clientId: "shop" })],
    ["the sessions until now", "revoked", (s) => s.revokeTenant({ createdBeforeMs: Date.now() })],
    [
      "everything",
      "revoked",
      async (_s, { api: { admin } }) => {
        const request = RevokeAllSessionsRequest.create({ confirm: "revoke all sessions" });
        await invoke(admin.revokeAllSessions.bind(admin), request);
      },
    ],
  ])("is refused after a revocation of %s, and a new one is not", async (_what, cause, revoke) => {
    const { sessions, authority } = await start();
    const loginMarker = await sessions.beginLogin();
    await revoke(sessions, authority);
    const { sessions: before } = await sessions.list("ada");

    await expect(logIn(sessions, { loginMarker })).rejects.toMatchObject(refused(cause));

    expect((await sessions.list("ada")).sessions).toEqual(before);
    await logIn(sessions, { loginMarker: await sessions.beginLogin() });
    expect((await sessions.list("ada")).sessions).toHaveLength(before.length + 1);
  });

  it("is accepted after revocations that do not cover it", async () => {
    const { sessions, authority, tenantId } = await start();
    const partition = subjectPartition(tenantId, "ada");
    const otherTenant = nameIn(partition, (name) => subjectPartition(name, "ada"));
    const other = deployment.sdk(authority, { tenantId: otherTenant });
    const loginMarker = await sessions.beginLogin();

    await sessions.revokeSubject(nameIn(partition, (name) => subjectPartition(tenantId, name)));
    await sessions.revoke(await sessions.create({ subject: "ada" }));
    await sessions.revokeTenant({ clientId: "back-office" });
    await sessions.revokeTenant({ createdBeforeMs: Date.now() - 60_000 });
    await other.revokeSubject("ada");
    await other.revokeTenant();
    await logIn(sessions, { loginMarker });

    expect((await sessions.list("ada")).sessions).toHaveLength(1);
  });
});

describe("a login marker", () => {
  it("is checked against more events than one creation reads", async () => {
    const { sessions } = await start();
    const loginMarker = await sessions.beginLogin();
    await appendEvents(sessions, 120);
    await sessions.create({ subject: "ada", loginMarker });

    await sessions.revokeSubject("ada");
    await appendEvents(sessions, 120);

    await expect(sessions.create({ subject: "ada", loginMarker })).rejects.toMatchObject(
      refused("revoked"),
    );
  });

  it("is refused if the revocation comes between the read of the log and the creation", async () => {
    let creations = 0;
    const createStore = wrappedStore({
      before: async (method) => {
        if (method === "create" && ++creations === 1) await sessions.revokeSubject("ada");
      },
    });
    const { sessions }: { sessions: SessionClient } = await start({ createStore });
    const loginMarker = await sessions.beginLogin();
    await sessions.revokeTenant({ clientId: "back-office" });

    await expect(sessions.create({ subject: "ada", loginMarker })).rejects.toMatchObject(
      refused("revoked"),
    );
  });

  it("is checked without reading the updates of other sessions, even beyond log_events", async () => {
    const checked: (Revision | undefined)[] = [];
    const store = wrappedStore({
      before: (method, command) => {
        if (method === "create") checked.push((command as CreateCommand).checkedThrough);
      },
    });
    let reads = 0;
    const { sessions } = await start({
      createStore: (options) => {
        const real = store({ ...options, logRetention: 50 });
        const log: RevocationLog = {
          pull: (...args) => real.log.pull(...args),
          onNotification: (listener) => real.log.onNotification(listener),
          pullHistory: (...args) => ((reads += 1), real.log.pullHistory(...args)),
        };
        return { ...real, log };
      },
    });
    const loginMarker = await sessions.beginLogin();
    await appendEvents(sessions, 150);
    checked.length = 0;

    const { revision } = await sessions.create({ subject: "ada", loginMarker });

    // One attempt, which leaves the store no event to read.
    expect(checked.map((each) => each?.sequence)).toEqual([revision.sequence]);
    expect(reads).toBe(0);
    await sessions.updateSubject("ada", { remove: ["role"] });
    await appendEvents(sessions, 150);
    await expect(sessions.create({ subject: "ada", loginMarker })).rejects.toMatchObject(
      refused("changed"),
    );
  });

  it("that is refused evicts no session, and leaves the anonymous session valid", async () => {
    const { sessions } = await start();
    const visitor = await sessions.create();
    const loginMarker = await sessions.beginLogin();
    await sessions.revokeSubject("ada");
    const owner = await sessions.create({ subject: "ada", policy: "single" });

    const login = { trigger: "login", bindSubject: "ada", policy: "single", loginMarker } as const;
    await expect(sessions.rotate(visitor.token, login)).rejects.toMatchObject(refused("revoked"));

    expect(await validationOutcome(sessions, owner.token.reveal())).toBe("valid");
    expect(
      await validationOutcome(sessions, visitor.token.reveal(), { allowAnonymous: true }),
    ).toBe("valid");
  });

  it("does not refuse the retry of a login that succeeded", async () => {
    const { authority, sessions, tenantId } = await start();
    const loginMarker = await sessions.beginLogin();
    const retry = { requestId: "r", retrySecret: Buffer.alloc(32) };
    const request = { tenantId, subject: "ada", loginMarker, ...retry };
    const { token } = await authority.api.create(request);
    await sessions.updateSubject("ada", { set: { role: "guest" } });

    expect(await authority.api.create(request)).toMatchObject({ token, loginMarkerChecked: true });
  });

  it("expires after ten minutes of the store's time", async () => {
    let nowMs = Date.now();
    const { sessions } = await start({
      createStore: (options) => ({ ...wrappedStore({})(options), now: () => nowMs }),
    });
    const loginMarker = await sessions.beginLogin();

    nowMs += 600_000;
    await sessions.create({ subject: "ada", loginMarker });
    nowMs += 1;

    await expect(sessions.create({ subject: "ada", loginMarker })).rejects.toMatchObject(
      refused("expired"),
    );
  });

  it.each([
    ["another log", "1-0"],
    ["a partition that could not be read", "0-0"],
    ["the far future", "zzzzzzzzzzz-zzzzzzzzzz"],
  ])("from %s is unavailable", async (_from, position) => {
    const { sessions } = await start();
    const loginMarker = (await sessions.beginLogin()).replaceAll(/\w+-\w+/g, position);

    await expect(sessions.create({ subject: "ada", loginMarker })).rejects.toMatchObject(
      refused("unchecked", "behind"),
    );
    expect((await sessions.list("ada")).sessions).toEqual([]);
  });

  it("is rejected if it is damaged, undefined, or where it would have no effect", async () => {
    const { sessions, authority } = await start();
    const loginMarker = await sessions.beginLogin();
    const { token } = await sessions.create({ subject: "ada" });

    await expect(sessions.create({ loginMarker: `${loginMarker}.` })).rejects.toMatchObject({
      reason: "invalid-field",
    });
    await expect(sessions.create({ loginMarker: undefined as never })).rejects.toThrow(
      /loginMarker/,
    );
    await expect(sessions.create({ loginMarker: "" })).rejects.toThrow(/loginMarker/);
    await expect(sessions.rotate(token, { trigger: "login", loginMarker })).rejects.toThrow(
      /without bindSubject/,
    );
    await expect(
      sessions.rotate(token, { trigger: "login", bindSubject: "ada", loginMarker }),
    ).rejects.toMatchObject({ reason: "subject-already-bound" });
    const inPlace = { token: token.reveal(), trigger: RotationTrigger.LOGIN, loginMarker };
    expect(await failure(authority.api.rotate(inPlace))).toMatchObject({ reason: "INVALID_FIELD" });
  });
});
