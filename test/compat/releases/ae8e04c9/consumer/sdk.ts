import assert from "node:assert/strict";

import {
  createSessionClient,
  InvalidArgumentError,
  type CreateOptions,
  type EndedSession,
  type SessionClient,
} from "@coatcheck/client";
import { startTestAuthority } from "@coatcheck/server/testing";

export async function useSdk(client: SessionClient): Promise<void> {
  await checkOwners(client);
  await revokeTenant(client);
  await serveSeveralTenants();
}

async function checkOwners(client: SessionClient): Promise<void> {
  const visitor: CreateOptions = {
    anonymous: true,
    policy: "anonymous",
    device: { id: "phone", name: null, ipAddress: null, userAgent: null },
    attributes: { "cart/1": "hat", theme: "dark" },
    idleTimeoutMs: 600_000,
    absoluteTimeoutMs: 3_600_000,
    notAfterMs: Date.now() + 3_600_000,
  };
  const login = await client.rotate((await client.create(visitor)).token, {
    trigger: "login",
    bindSubject: "ada",
    policy: "web",
    device: { id: "phone" },
    idleTimeoutMs: 600_000,
  });
  assert.ok(login.kind === "rotated");
  const { sessionId } = login.session;

  const cart = await client.get(sessionId, { subject: "ada", prefix: "cart/" });
  assert.deepEqual([...cart.attributes], [["cart/1", "hat"]]);
  assert.equal((await client.list("ada", { deviceId: "phone" })).sessions.length, 1);
  await assert.rejects(client.update(sessionId, { set: { theme: "light" }, subject: "mallory" }), {
    reason: "session-not-found",
  });
  assert.equal((await client.revoke({ sessionId }, { subject: "mallory" })).found, false);
  await assert.rejects(client.create({ subject: "" }), InvalidArgumentError);
  await assert.rejects(client.create({ subject: "ada", deadlineMs: -1 }), TypeError);
  assert.deepEqual(await client.validate(null), { kind: "invalid", outcome: "no-token" });

  const ended = new Promise<EndedSession>((resolve) => client.onEnded(resolve));
  const follow = client.follow(login.token);
  assert.equal((await client.validate(login.token)).kind, "valid");
  assert.equal((await client.revoke({ sessionId }, { subject: "ada" })).found, true);
  assert.equal((await ended).session.sessionId, sessionId);
  follow.close();
}

async function revokeTenant(client: SessionClient): Promise<void> {
  const { token } = await client.create({ subject: "bob", clientId: "kiosk" });
  const dryRun = await client.revokeTenant({ clientId: "kiosk", dryRun: true });
  assert.equal(dryRun.matchedEstimate, 1);
  assert.equal((await client.validate(token)).kind, "valid");

  await client.revokeTenant({ clientId: "kiosk", reason: "client-disconnect" });
  assert.equal((await client.validate(token)).kind, "invalid");
}

async function serveSeveralTenants(): Promise<void> {
  await using authority = await startTestAuthority({
    policies: { default: { historyVersions: 2, recoveryWindowMs: 60_000 } },
    limits: { eventLoopDelayMaxMs: 0 },
  });
  await using client = createSessionClient({
    target: authority.address,
    credentials: "plaintext",
    tenantIds: ["acme", "globex"],
    clientName: "test",
    deadlineMs: 60_000,
  });
  const globex = client.tenant("globex");
  const { session, token, recoveryToken } = await globex.create({ subject: "ada" });
  assert.equal((await client.validateAnyTenant(token)).kind, "valid");
  assert.equal((await client.validate(token, { tenantId: "acme" })).kind, "invalid");

  await globex.update(session.sessionId, { set: { theme: "dark" } });
  assert.ok((await globex.history(session.sessionId)).some(({ version }) => version === 1));
  assert.deepEqual(await globex.recover(recoveryToken ?? ""), { kind: "live" });
}
