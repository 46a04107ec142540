// P-144: a revocation that would have ended a replaced session refuses its successor.

import { randomUUID } from "node:crypto";

import type { CreateOptions } from "@coatcheck/client";
import { EraseSubjectRequest, RevokeAllSessionsRequest } from "@coatcheck/proto";
import { describe, expect, it } from "vitest";

import { invoke } from "../../kit/clients/session-api.ts";
import { deployment } from "../../kit/deployment/vitest.ts";
import { type Intercept, wrappedStore } from "../../kit/store/wrapped-store.ts";
import { eventually } from "../../kit/time/eventually.ts";

const ADA = { subject: "ada", clientId: "shop", device: { id: "laptop" } };
const REFUSED = { reason: "session-not-live", applied: "no" };

/** Replaces a session. With `isGuarded`, its successor has a marker, as under `guardLogin`. */
async function replace(isGuarded = false, options: Partial<CreateOptions> = {}) {
  const intercept: Intercept = {};
  const authority = await deployment.startAuthority({
    drainReconnectMs: 100,
    createStore: wrappedStore(intercept),
  });
  await eventually(() => authority.isReady);
  const tenantId = randomUUID();
  const sessions = deployment.sdk(authority, { tenantId });
  const { session, token } = await sessions.create({ ...ADA, ...options });
  const marker = isGuarded && { loginMarker: await sessions.beginLogin() };
  const cause = { reason: "replaced", initiatingEntity: "user" } as const;
  const { revision: replacedAt } = await sessions.revoke({ token }, cause);
  function succeed(more: Partial<CreateOptions["predecessor"]> = {}, details = options) {
    const predecessor = { token, replacedAt, baseVersion: 1, continuesLogin: isGuarded, ...more };
    return sessions.create({ ...ADA, ...details, ...marker, predecessor });
  }
  return { authority, intercept, tenantId, sessions, session, succeed };
}

type Step = (replaced: Awaited<ReturnType<typeof replace>>) => Promise<unknown>;

describe.each([false, true])("a successor (with a marker: %s)", (isGuarded) => {
  it.each<[string, Step]>([
    ["its subject", ({ sessions }) => sessions.revokeSubject("ada")],
    ["its device", ({ sessions }) => sessions.revokeSubject("ada", { deviceId: "laptop" })],
    ["its tenant", ({ sessions }) => sessions.revokeTenant({})],
    ["its client", ({ sessions }) => sessions.revokeTenant({ clientId: "shop" })],
    [
      "sessions as old as its predecessor",
      async ({ sessions, session }) => {
        await eventually(() => Date.now() > session.createdAtMs + 2);
        await sessions.revokeTenant({ createdBeforeMs: session.createdAtMs + 1 });
      },
    ],
    [
      "all but another session",
      async ({ sessions }) => {
        const exceptSessionId = (await sessions.create(ADA)).session.sessionId;
        await sessions.revokeSubject("ada", { exceptSessionId });
      },
    ],
    [
      "all sessions",
      ({
        authority: {
          api: { admin },
        },
      }) =>
        invoke(
          admin.revokeAllSessions.bind(admin),
          RevokeAllSessionsRequest.create({ confirm: "revoke all sessions" }),
        ),
    ],
    [
      "an erased subject",
      ({
        authority: {
          api: { admin },
        },
        tenantId,
      }) =>
        invoke(
          admin.eraseSubject.bind(admin),
          EraseSubjectRequest.create({ tenantId, subject: "ada" }),
        ),
    ],
  ])("is refused after a revocation of %s", async (_, revoke) => {
    const replaced = await replace(isGuarded);

    await revoke(replaced);

    await expect(replaced.succeed()).rejects.toMatchObject(REFUSED);
  });

  it("passes the events that would have left its predecessor alive", async () => {
    const { sessions, session, succeed } = await replace(isGuarded);
    const other = await sessions.create({ subject: "ada" });

    await sessions.revokeSubject("bob");
    await sessions.revokeSubject("ada", { deviceId: "phone" });
    await sessions.revokeTenant({ clientId: "admin" });
    await sessions.revokeTenant({ createdBeforeMs: session.createdAtMs });
    await sessions.revokeSubject("ada", { exceptSessionId: session.sessionId });
    await sessions.updateSubject("ada", { set: { role: "guest" } });

    const { token } = await succeed({ baseVersion: 2 });
    expect(await sessions.validate(token)).toMatchObject({ kind: "valid" });
    expect(await sessions.validate(other.token)).toMatchObject({ outcome: "revoked" });
  });
});

it("cannot except a predecessor once it has a successor, or for another subject", async () => {
  const { sessions, session, succeed } = await replace();
  const except = { exceptSessionId: session.sessionId };
  const notLive = { reason: "except-session-not-live" };
  await expect(sessions.revokeSubject("bob", except)).rejects.toMatchObject(notLive);

  await succeed();

  await expect(sessions.revokeSubject("ada", except)).rejects.toMatchObject(notLive);
});

it("skips only the revocations that the caller names as its own", async () => {
  const { sessions, succeed } = await replace();
  const first = (await sessions.revokeSubject("ada")).revision ?? expect.fail();
  const second = (await sessions.revokeSubject("ada")).revision ?? expect.fail();

  for (const own of [first, second])
    await expect(succeed({ ownRevocations: [own] })).rejects.toMatchObject(REFUSED);
  expect((await succeed({ ownRevocations: [first, second] })).session.state).toBe("active");
});

it("does not check the successor of an older SDK, which may have revoked by itself", async () => {
  const { sessions, succeed } = await replace();
  await sessions.revokeSubject("ada");

  expect((await succeed({ replacedAt: undefined })).session.state).toBe("active");
});

it("revokes a successor that appears between two steps of its device's revocation", async () => {
  const { sessions, succeed, intercept } = await replace();
  let created = 0;
  intercept.after = async (method) => {
    if (method !== "revokeDevice" || created > 0) return;
    await succeed();
    created += 1;
  };

  await sessions.revokeSubject("ada", { deviceId: "laptop" });

  expect([created, (await sessions.list("ada")).sessions]).toEqual([1, []]);
});

it("keeps the deadline on request, unless the new one is earlier", async () => {
  const { session, succeed } = await replace(false, { absoluteTimeoutMs: 60_000 });
  const endMs = session.absoluteExpiresAtMs;
  async function deadline(keepsDeadline: boolean, details: Partial<CreateOptions>) {
    return (await succeed({ keepsDeadline }, details)).session.absoluteExpiresAtMs;
  }

  expect(await deadline(true, {})).toBe(endMs);
  expect(await deadline(true, { notAfterMs: endMs })).toBe(endMs);
  expect(await deadline(true, { notAfterMs: endMs - 10_000 })).toBeLessThan(endMs - 5_000);
  expect(await deadline(false, {})).toBeGreaterThan(endMs);
});
