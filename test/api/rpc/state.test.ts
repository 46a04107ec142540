// Tests partial reads, history and encryption of session state, from the SDK to the store.

import { systemClock } from "#server/base/clock.ts";
import { createMemoryStore } from "#server/store/memory/memory-store.ts";
import type { Store } from "#server/store/store.ts";
import { ImportOutcome, RotationTrigger, TouchMode, ValidationOutcome } from "@coatcheck/proto";
import { describe, expect, it } from "vitest";

import { exchange, importOne } from "../../kit/clients/migration.ts";
import { failure, reencrypt } from "../../kit/clients/session-api.ts";
import { keyedConfiguration, type Keys } from "../../kit/deployment/encryption-keys.ts";
import { deployment } from "../../kit/deployment/vitest.ts";

const STATE = {
  "ui_state/theme": "midnight",
  "ui_state/page": "upload",
  "user/ui_state/": "x",
  cart: "7",
};
const attributes = new Map(Object.entries(STATE));
const OTHER_KEY = { ids: ["b"], write: "b" };

/** Starts an authority that encrypts under the key "a", with a client and one session. */
async function start() {
  let aheadMs = 0;
  let store: Store | undefined;
  const authority = await deployment.startAuthority({
    configuration: keyedConfiguration(deployment, { ids: ["a"], write: "a" }),
    clock: { ...systemClock, wallMs: () => systemClock.wallMs() + aheadMs },
    createStore: (options) => (store = createMemoryStore(options)),
  });
  const client = deployment.sdk(authority);
  const { session, token, recoveryToken } = await authority.api.create({
    attributes,
    clientId: "web",
  });
  return {
    ...{ api: authority.api, address: authority.address, client, token, recoveryToken },
    useKeys: (keys: Keys) => {
      authority.reconfigure(keyedConfiguration(deployment, keys));
    },
    sessionId: session?.sessionId ?? "",
    idleOut: () => (aheadMs += 1_800_000),
    stored: async (id: string) => (await store?.sessions.read(id))?.data.toString("latin1"),
  };
}

describe("a part of the state", () => {
  it("is read by its category, by keys, or by both", async () => {
    const { client, api, sessionId } = await start();

    const read = [
      await client.get(sessionId, { prefix: "ui_state/" }),
      await client.get(sessionId, { keys: ["cart", "none"] }),
      (await api.get(sessionId, { attributeKeys: ["cart"], attributePrefix: "user/" })).session,
    ];

    expect(read.map((session) => [...(session?.attributes.keys() ?? [])])).toEqual([
      ["ui_state/page", "ui_state/theme"],
      ["cart"],
      ["cart", "user/ui_state/"],
    ]);
  });

  it("is set by only one of several updates that expect the same version", async () => {
    const { client, sessionId } = await start();

    const results = await Promise.allSettled(
      ["1", "2", "3"].map((cart) =>
        client.update(sessionId, { set: { cart }, expectedVersion: 1 }),
      ),
    );

    expect(results.filter(({ status }) => status === "fulfilled")).toHaveLength(1);
    expect(await client.history(sessionId)).toMatchObject([{ version: 1, attributes }]);
  });
});

describe("the history", () => {
  it("returns the state before recent updates, and only to the owner", async () => {
    const { client, sessionId } = await start();
    for (const cart of ["8", "9", "9", "10"]) await client.update(sessionId, { set: { cart } });

    const history = await client.history(sessionId, { keys: ["cart"] });

    expect(history.map((entry) => [entry.version, ...entry.attributes.values()])).toEqual([
      [3, "9"],
      [2, "8"],
    ]);
    await expect(client.history(sessionId, { subject: "mallory" })).rejects.toMatchObject({
      reason: "session-not-found",
    });
  });

  it("is not stored unless the policy enables it", async () => {
    const { client } = await start();
    const { session } = await client.create({ subject: "bob", policy: "web" });
    await client.update(session.sessionId, { set: STATE });

    expect(await client.history(session.sessionId)).toEqual([]);
  });

  it("lets a recovery restore only the attributes of a retained version", async () => {
    const { client, api, sessionId, token, idleOut } = await start();
    await client.update(sessionId, { remove: ["cart"] });
    const { recoveryToken } = await api.rotate({ token, trigger: RotationTrigger.LOGIN, aal: 2 });
    idleOut();
    await expect(client.recover(recoveryToken, { restoreVersion: 9 })).rejects.toMatchObject({
      reason: "invalid-field",
    });

    const recovered = await client.recover(recoveryToken, { restoreVersion: 1, requestId: "r" });

    expect(recovered).toMatchObject({ restoredVersion: 1, session: { aal: 2 } });
    expect(
      recovered.kind === "recovered" && Object.fromEntries(recovered.session.attributes),
    ).toEqual(STATE);
    await expect(
      client.recover(recoveryToken, { restoreVersion: 3, requestId: "r" }),
    ).rejects.toMatchObject({ reason: "request-id-reused" });
    idleOut();
    expect(await client.recover(recoveryToken, { restoreVersion: 9 })).toMatchObject({
      ended: { reason: "token-reuse" },
    });
  });
});

describe("encrypted attributes, S-58", () => {
  it("follow a session through login, step-up and recovery, and are never stored in plaintext", async () => {
    const { api, stored, idleOut } = await start();
    const trigger = RotationTrigger.LOGIN;

    const anonymous = await api.create({ subject: "", attributes });
    const bound = await api.rotate({ token: anonymous.token, trigger, bindSubject: "bob" });
    const noOpUpdate = await api.update({
      sessionId: bound.session?.sessionId ?? "",
      set: attributes,
    });
    const steppedUp = await api.rotate({ token: bound.token, trigger, aal: 2 });
    idleOut();
    const recovered = await api.recover({ recoveryToken: steppedUp.recoveryToken });
    const listed = { session: (await api.list({ subject: "bob" })).sessions[0] };
    const found = { session: (await api.find({ clientId: "web" })).sessions[0] };

    expect(noOpUpdate.session?.version).toBe(1n);
    for (const { session } of [
      anonymous,
      bound,
      noOpUpdate,
      steppedUp,
      recovered,
      listed,
      found,
      await api.validate(recovered.token),
    ]) {
      expect(session?.attributes).toEqual(attributes);
      expect(await stored(session?.sessionId ?? "")).not.toMatch(/midnight|ui_state/);
    }
  });

  it("are unavailable without their key, and no user is logged out", async () => {
    const { api, client, useKeys, token, sessionId } = await start();
    useKeys(OTHER_KEY);
    const other = await api.create({ attributes });

    const failures = await Promise.all(
      [
        api.validate(token),
        api.get(sessionId),
        api.list(),
        api.update({ sessionId, remove: ["cart"] }),
        api.rotate({ token, trigger: RotationTrigger.LOGIN }),
      ].map(failure),
    );
    const { items } = await api.batch([{ token }, { token: other.token }]);

    for (const failed of failures) {
      expect(failed).toMatchObject({
        code: "UNAVAILABLE",
        reason: "KEY_UNAVAILABLE",
        metadata: { key_id: "a" },
      });
    }
    expect(items.map(({ result }) => result?.$case)).toEqual(["status", "response"]);
    expect(await client.validate(token)).toMatchObject({
      kind: "unavailable",
      reason: "key-unavailable",
    });
    expect(await client.validate(other.token)).toMatchObject({ kind: "valid" });
    useKeys({ ids: ["a"] });
    expect((await api.validate(token)).session?.attributes).toEqual(attributes);
  });

  it("need no key to be followed, found and revoked", async () => {
    const { api, client, useKeys, token, sessionId } = await start();
    const followed = { sessionId, tokenFamily: (await api.validate(token)).tokenFamily };
    useKeys({ ids: [] });

    expect((await api.validate("", { followed, touch: TouchMode.PEEK })).outcome).toBe(
      ValidationOutcome.VALID,
    );
    expect(await api.find({ clientId: "web" })).toMatchObject({
      sessions: [{ sessionId, subject: "alice" }],
      unreadableSessionIds: [sessionId],
    });
    expect(await client.revoke({ sessionId }, { subject: "alice" })).toMatchObject({ found: true });
    expect((await api.validate(token)).outcome).toBe(ValidationOutcome.REVOKED);
  });

  it("need no key for a refusal by a validation for any tenant", async () => {
    const { api, client, useKeys, token, sessionId } = await start();
    const anyTenant = { tenantId: "", anyTenant: { tenantIds: [] } };
    useKeys(OTHER_KEY);
    expect((await failure(api.validate(token, anyTenant))).reason).toBe("KEY_UNAVAILABLE");

    await client.revoke({ sessionId });

    expect((await api.validate(token, anyTenant)).outcome).toBe(ValidationOutcome.REVOKED);
  });

  it("need no key for a repeated import to find or end their session", async () => {
    const { api, useKeys } = await start();
    const old = { tenantId: "acme", foreignId: "an-id-of-the-old-store" };
    await importOne(api, old, { session: { attributes } });
    useKeys(OTHER_KEY);

    expect((await importOne(api, old)).outcome).toBe(ImportOutcome.PRESENT);
    await importOne(api, old, { session: { subject: "bob" } });
    expect((await exchange(api, old)).outcome).toBe(ValidationOutcome.REVOKED);
  });

  it("let a retry complete a rotation that reached an instance without keys", async () => {
    const { api, useKeys, token } = await start();
    const request = { token, trigger: RotationTrigger.LOGIN, requestId: "r" };
    useKeys({ ids: [] });

    expect((await failure(api.rotate(request))).reason).toBe("STORE_OUTCOME_UNKNOWN");

    useKeys({ ids: ["a"] });
    expect((await api.rotate(request)).session?.attributes).toEqual(attributes);
  });

  it("are re-encrypted only with the named key, and counted if no key decrypts them", async () => {
    const { api, useKeys, stored, sessionId } = await start();

    useKeys(OTHER_KEY);
    expect(await reencrypt(api, "b")).toEqual({ rewritten: 0, unreadable: 1 });
    useKeys({ ids: ["a"] });
    expect((await failure(reencrypt(api, "a"))).metadata).toMatchObject({ field: "key_id" });
    expect(await reencrypt(api, "")).toEqual({ rewritten: 1, unreadable: 0 });
    expect(await stored(sessionId)).toContain("midnight");
  });
});
