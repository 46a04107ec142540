// A receiver's use of signed sessions (P-162 to P-166).

import { subjectPartition } from "#server/session/partition.ts";
import { forwardingHeaders } from "@coatcheck/client/http";
import { describe, expect, it } from "vitest";

import { keyedCaller } from "../../kit/deployment/callers.ts";
import {
  ADA,
  CALLERS,
  createUser,
  createUsers,
  rotated,
  UNBOUND,
} from "../../kit/deployment/delegation.ts";
import { SIGNED_HEADER, startSigning, usageOf } from "../../kit/deployment/signed-sessions.ts";
import { eventually } from "../../kit/time/eventually.ts";

const MINUTE = 60_000;
/** Longer than the interval of Syncs, and shorter than the staleness bound. */
const SYNC_MS = 1_500;
const STALE = { maxStaleOnErrorMs: MINUTE };

type Started = Awaited<ReturnType<typeof startSigning>>;
type Headers = Record<string, string>;

function tokenOf({ authorization = "" }: Headers) {
  return authorization.replace("Bearer ", "");
}

function optionsOf(headers: Headers) {
  return { acceptDelegation: true, signedSession: headers[SIGNED_HEADER] };
}

describe("a chain of two services with three replicas each", () => {
  async function startChain(options = {}) {
    const started = await startSigning(options);
    const { headersOf, replica } = started;
    const orders = await Promise.all([1, 2, 3].map(() => replica("orders")));
    const billing = await Promise.all([1, 2, 3].map(() => replica("billing")));
    let round = 0;
    async function click(token = started.token) {
      const first = await orders[round++ % 3].admit(await headersOf(token));
      await first.require();
      return await (await billing[round % 3].admit(forwardingHeaders(first))).require();
    }
    function misses() {
      return [...orders, ...billing].reduce((sum, { client }) => sum + usageOf(client).misses, 0);
    }
    return { ...started, click, misses };
  }

  it("makes no call for a session that it has never seen", async () => {
    const { click, misses, exchanges, session } = await startChain();

    for (let count = 0; count < 6; count += 1) expect(await click()).toEqual(session);

    expect([misses(), await exchanges()]).toEqual([0, 1]);
  });

  it("makes no call while the roles of other users change", async () => {
    const { click, misses, exchanges, gateway, clock } = await startChain();
    await click();

    for (const { session } of await createUsers(gateway, 80))
      await gateway.updateSubject(session.subject, { set: { role: "guest" } });
    await clock.advance(SYNC_MS);
    for (let count = 0; count < 3; count += 1) await click();

    expect([misses(), await exchanges()]).toEqual([0, 1]);
  });

  it.each([true, false])(
    "shows an update with invalidateCaches %s without a call",
    async (flag) => {
      const { click, misses, exchanges, gateway, clock, session } = await startChain();
      for (let count = 0; count < 3; count += 1) await click();

      await gateway.update(session.sessionId, { set: { cart: "1" }, invalidateCaches: flag });
      await clock.advance(SYNC_MS);

      for (let count = 0; count < 3; count += 1)
        expect((await click()).attributes.get("cart")).toBe("1");
      expect([misses(), await exchanges()]).toEqual([0, 2]);
    },
  );

  it("serves users in an outage whom only the gateway has seen", async () => {
    const { click, gateway, headersOf, authority, clock } = await startChain(STALE);
    const users = await createUsers(gateway, 6);
    for (const { token } of users) await headersOf(token);

    authority.startOutage();
    await clock.advance(10_000);

    for (const { token, session } of users) expect(await click(token)).toEqual(session);
  });
});

describe("an old signed session", () => {
  const ENDINGS: Record<string, (started: Started) => Promise<unknown>> = {
    "a logout": ({ gateway, token }) => gateway.revoke({ token }),
    "a logout everywhere": ({ gateway }) => gateway.revokeSubject("ada"),
    "a revocation of the tenant": ({ gateway, reconfigure }) => {
      reconfigure(undefined, [
        { ...CALLERS.gateway, roles: ["validator", "admin"] },
        CALLERS.orders,
      ]);
      return gateway.revokeTenant();
    },
    "a step-up": ({ gateway, token }) => rotated(gateway, token, "reauthentication"),
    "the idle timeout": ({ clock }) => clock.advance(30 * MINUTE - SYNC_MS),
    "a shorter idle timeout": ({ gateway, session }) =>
      gateway.update(session.sessionId, { idleTimeoutMs: 1_000 }),
  };

  it.each(Object.entries(ENDINGS))("is accepted nowhere after %s", async (_, end) => {
    const started = await startSigning();
    const { headersOf, replica, clock } = started;
    const [warm, cold] = await Promise.all([replica(), replica()]);
    const headers = await headersOf();
    await (await warm.admit(headers)).require();

    await end(started);
    await clock.advance(SYNC_MS);

    for (const { admit, client } of [warm, cold, await replica()]) {
      await expect((await admit(headers)).require()).rejects.toMatchObject({ status: 401 });
      expect(usageOf(client).used).toBe(client === warm.client ? 1 : 0);
    }
  });

  it("shows a demotion nowhere as the old role", async () => {
    const { headersOf, replica, clock, gateway } = await startSigning();
    const [warm, cold] = await Promise.all([replica(), replica()]);
    const headers = await headersOf();
    await warm.admit(headers);

    await gateway.updateSubject("ada", { set: { role: "guest" } });
    await clock.advance(SYNC_MS);
    const started = await replica();

    for (const { admit } of [warm, cold, started])
      expect((await admit(headers)).session?.attributes.get("role")).toBe("guest");
    expect(usageOf(cold.client)).toEqual({ used: 0, misses: 1, marked: 1 });
    expect(usageOf(started.client)).toEqual({ used: 0, misses: 1, marked: 1 });
  });

  it("is not accepted after its tombstone was evicted", async () => {
    const { headersOf, replica, clock, gateway, token } = await startSigning();
    const { client, admit } = await replica("orders", { cacheEntriesMax: 2 });
    const headers = await headersOf();

    await gateway.revoke({ token });
    await clock.advance(SYNC_MS);
    for (const user of await createUsers(gateway, 3)) await gateway.revoke({ token: user.token });
    await clock.advance(SYNC_MS);

    await expect((await admit(headers)).require()).rejects.toMatchObject({ code: "revoked" });
    expect(usageOf(client)).toEqual({ used: 0, misses: 1, "below-floor": 1 });
  });

  it("is not accepted after its token has expired", async () => {
    const { headersOf, replica, clock, reconfigure } = await startSigning();
    reconfigure(undefined, undefined, { header_lifetime: "5m" });
    const { client, admit } = await replica();
    const headers = await headersOf();

    await clock.advance(5 * MINUTE);

    const refusal = { code: "expired-absolute" };
    await expect((await admit(headers)).require()).rejects.toMatchObject(refusal);
    expect(usageOf(client)).toEqual({ used: 0, misses: 1, expired: 1 });
  });

  it("gives no lease to a receiver that cannot Sync", async () => {
    const { headersOf, replica, clock, authority } = await startSigning();
    const { admit } = await replica();
    await clock.advance(900);
    const headers = await headersOf();

    authority.startOutage();
    await clock.advance(2_200);

    await expect((await admit(headers)).require()).rejects.toMatchObject({ status: 503 });
  });

  it("does not undo an update without options at a receiver that has never seen the session", async () => {
    const { headersOf, replica, gateway, session, clock } = await startSigning();
    const { admit } = await replica();
    const headers = await headersOf();

    await gateway.update(session.sessionId, { set: { role: "viewer" } });
    await clock.advance(SYNC_MS);

    expect((await admit(headers)).session?.attributes.get("role")).toBe("viewer");
  });

  it.each([
    { sessionCount: 1, usage: { used: 1, misses: 0 } },
    { sessionCount: 150, usage: { used: 0, misses: 1, "below-floor": 1 } },
  ])(
    "has $usage after 300 updates of $sessionCount other sessions in its partition, with 100 cache entries",
    async ({ sessionCount, usage }) => {
      const { headersOf, replica, gateway, clock } = await startSigning();
      const { client, admit } = await replica("orders", { cacheEntriesMax: 100 });
      const headers = await headersOf();
      const others = [];
      for (let count = 0; others.length < sessionCount; count += 1) {
        const subject = `user-${count}`;
        if (subjectPartition("acme", subject) === subjectPartition("acme", "ada"))
          others.push((await gateway.create({ subject })).session.sessionId);
      }

      for (let count = 0; count < 300; count += 1)
        await gateway.update(others[count % sessionCount], { set: { cart: String(count) } });
      await clock.advance(SYNC_MS);

      expect((await admit(headers)).session?.subject).toBe("ada");
      expect(usageOf(client)).toEqual(usage);
    },
  );

  it("does not undo the receiver's own update", async () => {
    const { headersOf, replica, session } = await startSigning();
    const { client, admit } = await replica("gateway");
    const headers = await headersOf(undefined, { audience: ["gateway"] });

    await client.update(session.sessionId, { set: { cart: "1" }, invalidateCaches: false });

    expect((await admit(headers)).session?.attributes.get("cart")).toBe("1");
    expect(usageOf(client)).toEqual({ used: 0, misses: 1, "own-mutation": 1 });
  });

  it("is ignored if the version hint is higher", async () => {
    const { headersOf, orders, gateway, session } = await startSigning();
    const headers = await headersOf();
    const { version } = (await gateway.update(session.sessionId, { set: { cart: "1" } })).session;

    const options = { ...optionsOf(headers), versionHint: version };

    expect(await orders.validate(tokenOf(headers), options)).toMatchObject({
      session: { version },
    });
    expect(usageOf(orders)).toEqual({ used: 0, misses: 1, "old-version": 1 });
  });
});

describe("a signed session is ignored", () => {
  it("with another token, also one of the same session", async () => {
    const { headersOf, replica, gateway } = await startSigning();
    const { client, admit } = await replica();
    const { token } = await createUser(gateway);
    const { [SIGNED_HEADER]: signed = "" } = await headersOf();

    const other = await admit({ ...(await headersOf(token)), [SIGNED_HEADER]: signed });
    const foreign = await headersOf(undefined, { audience: ["billing"] });
    const outside = await admit({ ...foreign, [SIGNED_HEADER]: signed });

    expect([other.session?.subject, outside.session]).toEqual(["grace", undefined]);
    expect(usageOf(client)).toEqual({ used: 0, misses: 2, malformed: 2 });
  });

  it("at a receiver outside the audience", async () => {
    const { headersOf, replica } = await startSigning();
    const { client, admit } = await replica("billing");

    const visit = await admit(await headersOf(undefined, { audience: ["orders"] }));

    expect(visit.session).toBeUndefined();
    expect(usageOf(client)).toEqual({ used: 0, misses: 1, "no-key": 1 });
  });

  it("in another deployment with the same key file", async () => {
    const [{ headersOf }, { replica }] = [await startSigning(), await startSigning()];
    const { client, admit } = await replica();

    expect((await admit(await headersOf())).session).toBeUndefined();
    expect(usageOf(client)).toEqual({ used: 0, misses: 1, "no-key": 1 });
  });

  it("for a tenant that the receiver does not watch, or that the call does not name", async () => {
    const { headersOf, connect, session } = await startSigning();
    const headers = await headersOf();
    const unwatched = await connect("orders", { tenantId: "globex" });
    const tenantIds = [session.tenantId, "globex"];
    const both = await connect("orders", { tenantId: undefined, tenantIds });

    for (const client of [unwatched, both]) {
      const result = await client.tenant("globex").validate(tokenOf(headers), optionsOf(headers));
      expect(result).toEqual({ kind: "invalid", outcome: "not-found" });
      expect(usageOf(client)).toEqual({ used: 0, misses: 1, "other-tenant": 1 });
    }
  });

  it("for a tenant whose events the receiver no longer gets", async () => {
    const { headersOf, connect, reconfigure, clock, session } = await startSigning();
    const headers = await headersOf();
    reconfigure(undefined, [CALLERS.gateway, { ...CALLERS.orders, tenants: ["globex"] }]);
    const client = await connect("orders", { tenantId: undefined, tenantIds: "*" });
    await clock.advance(SYNC_MS);

    const result = await client
      .tenant(session.tenantId)
      .validate(tokenOf(headers), optionsOf(headers));

    expect(result).toMatchObject({ kind: "unavailable", reason: "caller-not-allowed" });
    expect(usageOf(client)).toEqual({ used: 0, misses: 1, "other-tenant": 1 });
  });

  it("without acceptDelegation, and with the user's own token", async () => {
    const { headersOf, orders, token } = await startSigning();
    const headers = await headersOf();
    const { signedSession } = optionsOf(headers);

    const refused = await orders.validate(tokenOf(headers), { signedSession });
    const own = await orders.validate(token, { ...optionsOf(headers), ...UNBOUND });

    expect([refused, own]).toMatchObject([{ outcome: "malformed" }, { source: "authority" }]);
    expect(usageOf(orders)).toEqual({ used: 0, misses: 1 });
  });

  it.each([["ccs1_AAAA"], ["x".repeat(5_000)], [["a", "b"]], [null], [7 as never]])(
    "if its value is damaged or of another type (%#)",
    async (signedSession) => {
      const { headersOf, orders } = await startSigning();
      const options = { acceptDelegation: true, signedSession };

      const result = await orders.validate(tokenOf(await headersOf()), options);

      expect(result).toMatchObject({ kind: "valid", source: "authority" });
    },
  );

  it("once the setting is off", async () => {
    const { headersOf, replica, reconfigure, clock } = await startSigning();
    const { client, admit } = await replica();
    const headers = await headersOf();

    reconfigure(undefined, undefined, { signed_sessions: false });
    await clock.advance(SYNC_MS);

    await (await admit(headers)).require();
    expect(usageOf(client)).toEqual({ used: 0, misses: 1, "no-key": 1 });
  });
});

describe("acceptance stops", () => {
  const { gateway, billing, orders } = CALLERS;
  const REMOVALS: Record<string, Parameters<Started["reconfigure"]>> = {
    key: [{ ids: ["two"], write: "two" }],
    caller: [undefined, [gateway, billing]],
    role: [undefined, [gateway, billing, { ...orders, roles: ["auditor"] }]],
    tenant: [undefined, [gateway, billing, { ...orders, tenants: ["globex"] }]],
    "caller's name": [undefined, [gateway, billing, { ...orders, name: "shipping" }]],
  };

  it.each(Object.entries(REMOVALS))("within the bound if a %s is removed", async (_, settings) => {
    const { headersOf, replica, reconfigure, clock } = await startSigning();
    const [warm, cold] = await Promise.all([replica(), replica()]);
    const headers = await headersOf();
    await (await warm.admit(headers)).require();

    reconfigure(...settings);
    await clock.advance(3_001);

    for (const { admit } of [warm, cold]) expect((await admit(headers)).session).toBeUndefined();
  });

  it("for an entry that a removed key has signed, also with a token of another key", async () => {
    const { headersOf, replica, reconfigure, clock, gateway: issuer, token } = await startSigning();
    const { client, admit } = await replica();
    await admit(await headersOf());
    const other = await createUser(issuer);
    await client.validate(other.token, UNBOUND);

    reconfigure({ ids: ["two"], write: "two" });
    await clock.advance(SYNC_MS);

    expect(client.status().entries).toBe(1);
    await clock.advance(MINUTE);
    await (await admit(await headersOf(token))).require();
    expect(usageOf(client)).toEqual({ used: 2, misses: 1 });
  });

  it("for no token while its key is rotated", async () => {
    const { headersOf, replica, reconfigure, clock, gateway: issuer } = await startSigning();
    const { client, admit } = await replica();
    const older = await headersOf();

    reconfigure({ ids: ["one", "two"], write: "two" }, [
      ...Object.values(CALLERS),
      keyedCaller("shipping", ["validator"], "*"),
    ]);
    await clock.advance(SYNC_MS);
    const { token } = await createUser(issuer);

    for (const headers of [older, await headersOf(token)]) await (await admit(headers)).require();
    expect(usageOf(client)).toEqual({ used: 2, misses: 0 });
  });
});

describe("the age of an authentication", () => {
  async function startAuthenticated(options = {}) {
    const started = await startSigning(options);
    const { gateway, clock, headersOf } = started;
    const { token } = await gateway.create({ ...ADA, authenticatedAtMs: clock.wallMs() });
    const headers = await headersOf(token);
    await clock.advance(MINUTE);
    async function validate(maxAuthAgeMs: number, more = {}) {
      const given = { ...optionsOf(headers), requirements: { maxAuthAgeMs }, ...more };
      return await started.orders.validate(tokenOf(headers), given);
    }
    return { ...started, validate };
  }

  it("is decided by the authority if the estimate fails", async () => {
    const { validate, orders } = await startAuthenticated();

    expect(await validate(2 * MINUTE)).toMatchObject({ kind: "valid", source: "cache" });
    expect(await validate(MINUTE)).toMatchObject({ kind: "valid", source: "authority" });
    expect(await validate(MINUTE - 1)).toMatchObject({ outcome: "authentication-too-old" });
    expect(usageOf(orders)).toEqual({ used: 1, misses: 1, "authentication-age": 1 });
  });

  it("is not rejected on an estimate during an outage", async () => {
    const { validate, authority, clock } = await startAuthenticated();

    authority.startOutage();
    await clock.advance(5_000);

    const stale = { maxStaleOnErrorMs: 30_000 };
    expect(await validate(2 * MINUTE, stale)).toMatchObject({ kind: "stale" });
    expect(await validate(MINUTE + 5_000, stale)).toMatchObject({ kind: "unavailable" });
  });
});

describe("a receiver that has only seen the signed session", () => {
  it("reports the session's expiry to onEnded", async () => {
    const { headersOf, replica, clock, session } = await startSigning();
    const { client, admit } = await replica();
    const ended: unknown[] = [];
    client.onEnded((end) => ended.push(end));
    await admit(await headersOf());

    await clock.advance(31 * MINUTE);

    await eventually(() => ended.length > 0);
    expect(ended).toMatchObject([{ cause: "expired-idle", session }]);
  });

  it("stops following it at a logout", async () => {
    const { headersOf, replica, clock, gateway, token } = await startSigning();
    const { client, admit } = await replica();
    const { signal } = (await admit(await headersOf())).follow();
    await clock.advance(SYNC_MS);
    expect([signal.aborted, usageOf(client).misses]).toEqual([false, 0]);

    await gateway.revoke({ token });
    await clock.advance(SYNC_MS);

    expect(signal.aborted).toBe(true);
  });

  it("rejects its replays after a logout without opening them", async () => {
    const { headersOf, replica, clock, gateway, token } = await startSigning();
    const { client, admit } = await replica();
    const headers = await headersOf();
    await gateway.revoke({ token });
    await clock.advance(SYNC_MS);

    await expect((await admit(headers)).require()).rejects.toMatchObject({ code: "revoked" });

    expect(usageOf(client)).toEqual({ used: 0, misses: 0 });
  });

  it("verifies it once in an outage that outlasts the trust in its key", async () => {
    const { headersOf, replica, clock, authority } = await startSigning();
    const { client, admit } = await replica();
    const headers = await headersOf();
    authority.startOutage();
    await clock.advance(2 * MINUTE);

    for (let count = 0; count < 3; count += 1) await admit(headers);

    expect(usageOf(client)).toEqual({ used: 1, misses: 3 });
  });

  it("verifies it once in an outage", async () => {
    const { headersOf, replica, clock, authority } = await startSigning(STALE);
    const { client, admit } = await replica();
    const headers = await headersOf();
    authority.startOutage();
    await clock.advance(5_000);

    for (let count = 0; count < 3; count += 1) await (await admit(headers)).require();

    expect(usageOf(client)).toEqual({ used: 1, misses: 3 });
  });
});

describe("forwardingHeaders", () => {
  it.each([
    ["ccs1_unreadable-here", true],
    ["ccs1_a, ccs1_b", false],
    [`ccs1_${"a".repeat(4_092)}`, false],
    ["other", false],
  ])("passes a value on only if its form is valid (%#)", async (value, isPassedOn) => {
    const { headersOf, replica } = await startSigning();
    const { admit } = await replica();

    const visit = await admit({ ...(await headersOf()), [SIGNED_HEADER]: value });

    expect(forwardingHeaders(visit)[SIGNED_HEADER]).toBe(isPassedOn ? value : undefined);
  });

  it("passes none on with the user's own token", async () => {
    const { headersOf, replica, token } = await startSigning();
    const { admit } = await replica();

    const visit = await admit({
      ...(await headersOf()),
      authorization: `Bearer ${token.reveal()}`,
    });

    expect(Object.keys(forwardingHeaders(visit))).toEqual(["authorization", "coatcheck-forwarded"]);
  });
});
