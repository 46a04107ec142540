// The SDK checks no owner and filters no result itself, so these tests hold the authority to that.

import type { OwnerCondition } from "@coatcheck/client";
import { describe, expect, it } from "vitest";

import { deployment } from "../../kit/deployment/vitest.ts";

const NOT_FOUND = { reason: "session-not-found", applied: "no" };

describe.for([true, false])("with batching: %s", (batching) => {
  async function start() {
    const authority = await deployment.startAuthority({ drainReconnectMs: 100 });
    const client = deployment.sdk(authority, { tenantIds: ["acme", "globex"], batching });
    const acme = client.tenant("acme");
    const created = await acme.create({
      subject: "ada",
      device: { id: "laptop" },
      attributes: { cart: "7", role: "buyer" },
    });
    return { client, acme, token: created.token, sessionId: created.session.sessionId };
  }

  it.for<[string, string, OwnerCondition]>([
    ["another subject", "acme", { subject: "bob" }],
    ["an anonymous owner", "acme", { anonymous: true }],
    ["another tenant", "globex", {}],
    ["the same subject in another tenant", "globex", { subject: "ada" }],
  ])("%s can neither read nor change a session", async ([, tenantId, owner]) => {
    const { client, acme, token, sessionId } = await start();
    const other = client.tenant(tenantId);

    await expect(other.get(sessionId, owner)).rejects.toMatchObject(NOT_FOUND);
    await expect(other.getPrivate(sessionId, owner)).rejects.toMatchObject(NOT_FOUND);
    await expect(other.history(sessionId, owner)).rejects.toMatchObject(NOT_FOUND);
    const update = other.update(sessionId, { ...owner, set: { role: "admin" } });
    await expect(update).rejects.toMatchObject(NOT_FOUND);
    expect(await other.revoke({ sessionId }, owner)).toMatchObject({ found: false });
    expect(await other.revoke({ token }, owner)).toMatchObject({ found: false });

    expect(await acme.get(sessionId)).toMatchObject({ state: "active", version: 1 });
  });

  it("the owner can change and revoke a session", async () => {
    const { acme, sessionId } = await start();
    const owner = { subject: "ada" };

    const { session } = await acme.update(sessionId, { ...owner, remove: ["cart"] });

    expect([...session.attributes.keys()]).toEqual(["role"]);
    expect(await acme.revoke({ sessionId }, owner)).toMatchObject({ found: true });
  });

  it("get and list apply their filters", async () => {
    const { acme, sessionId } = await start();
    await acme.create({ subject: "ada", device: { id: "phone" } });

    for (const filter of [{ keys: ["cart"] }, { prefix: "ca" }]) {
      expect([...(await acme.get(sessionId, filter)).attributes]).toEqual([["cart", "7"]]);
    }
    const { sessions } = await acme.list("ada", { deviceId: "laptop" });
    expect(sessions.map((session) => session.sessionId)).toEqual([sessionId]);
  });

  it("a login marker stops a creation and a rotation after a revocation", async () => {
    const { acme } = await start();
    const { token } = await acme.create();
    const loginMarker = await acme.beginLogin();
    await acme.revokeSubject("ada");

    const refused = { reason: "session-not-live" };
    await expect(acme.create({ subject: "ada", loginMarker })).rejects.toMatchObject(refused);
    const login = acme.rotate(token, { trigger: "login", bindSubject: "ada", loginMarker });
    await expect(login).rejects.toMatchObject(refused);
    expect((await acme.list("ada")).sessions).toEqual([]);
  });
});
