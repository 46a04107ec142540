// During a rolling upgrade, two builds share one Redis and serve each other's SDKs (F-28, J-32).

import * as currentSdk from "@coatcheck/client";
import type { SessionClient } from "@coatcheck/client";
import { RotationTrigger, ValidationOutcome } from "@coatcheck/proto";
import { describe, expect, it } from "vitest";

import { msUntilDropped, validationOutcome, warmCache } from "../kit/clients/sdk.js";
import { failure } from "../kit/clients/session-api.js";
import { keyedConfiguration } from "../kit/deployment/encryption-keys.js";
import { LONG_TIMING } from "../kit/deployment/timing.js";
import { deployment, suiteDeployment } from "../kit/deployment/vitest.js";
import { eventually } from "../kit/time/eventually.js";
import { Build } from "./support/build.js";
import { fleetOf, FLEETS } from "./support/fleets.js";

const L_MS = 3_000;
const FIRST = fleetOf("12c9e9ef");

const redis = await suiteDeployment().startRedis({ config: { appendonly: "yes" } });

function connect(sdk: typeof currentSdk, target: string, tenantId = "acme"): SessionClient {
  const options = { target, tenantId, clientName: "test", credentials: "plaintext" } as const;
  return deployment.use(sdk.createSessionClient({ ...options, ...LONG_TIMING.client }));
}

describe.each(FLEETS)("release $name beside the current build on one Redis", ({ name }) => {
  it("serves and revokes the other's sessions, whichever SDK calls", async () => {
    const release = new Build(name);
    const [older, current] = await Promise.all([
      release.serveRedis(deployment, redis.url),
      deployment.startAuthorityProcess({ redisUrl: redis.url }),
    ]);
    const atOlder = connect(currentSdk, older.address);
    const atCurrent = connect(await release.loadSdk(), current.address);

    await exerciseSessions(atOlder, atCurrent);
    await exerciseSessions(atCurrent, atOlder);
    // Behind a load balancer, each call may reach either build.
    const atBoth = connect(currentSdk, `ipv4:${older.address},${current.address}`);
    for (let calls = 0; calls < 6; calls += 1) {
      const { sessionId } = (await atBoth.create({ subject: "ada" })).session;
      expect((await atBoth.revoke({ sessionId }, { subject: "mallory" })).found).toBe(false);
      expect((await atBoth.revoke({ sessionId }, { subject: "ada" })).alreadyRevoked).toBe(false);
    }
    // Releases before e436f6c3 refuse the write streams. Unary calls and items share their
    // idempotency records.
    const streaming = connect(currentSdk, current.address);
    const { sessionId } = (await streaming.create({ subject: "cy" })).session;
    const change = { set: { theme: "dark" }, requestId: `update-${name}` };
    for (const client of [streaming, atOlder, streaming])
      expect((await client.update(sessionId, change)).session.version).toBe(2);
    await expect(
      atOlder.update(sessionId, { set: { a: "b" }, expectedVersion: 1 }),
    ).rejects.toMatchObject({
      reason: "version-conflict",
      applied: "no",
    });
  });

  it("keeps the other's SDK fresh without a failed Sync (P-128)", async () => {
    const release = new Build(name);
    const [older, current] = await Promise.all([
      release.serveRedis(deployment, redis.url),
      deployment.startAuthorityProcess({ redisUrl: redis.url }),
    ]);
    const clients = [
      connect(await release.loadSdk(), current.address),
      connect(currentSdk, older.address),
      connect(currentSdk, `ipv4:${older.address},${current.address}`),
    ];
    await Promise.all(clients.map((client) => client.ready()));
    function failures(): number[] {
      return clients.map((client) => client.status().counters.syncFailures);
    }
    const before = failures();
    const states = new Set<string>();

    // These Syncs take more than two leases.
    await eventually(() => {
      for (const client of clients) states.add(client.status().state);
      return clients.every((client) => client.status().counters.syncs > 8);
    });

    expect([states, failures()]).toEqual([new Set(["fresh"]), before]);
  });
});

describe.each(FIRST)("the current SDK at an authority of release $name", async ({ name }) => {
  const authority = await new Build(name).serve(suiteDeployment());

  it("filters attributes itself, and reports that history is not implemented", async () => {
    const client = connect(currentSdk, authority.address);
    const { session } = await client.create({ subject: "eve", attributes: { "a/b": "1", c: "2" } });

    const { attributes } = await client.get(session.sessionId, { prefix: "a/" });

    expect([...attributes.keys()]).toEqual(["a/b"]);
    await expect(client.history(session.sessionId)).rejects.toMatchObject({
      reason: "not-implemented",
    });
  });

  it("changes no other owner's session, although the authority does not check owners", async () => {
    const acme = connect(currentSdk, authority.address);
    const globex = connect(currentSdk, authority.address, "globex");
    const { token, session } = await acme.create({ subject: "ada" });
    const { sessionId } = session;
    const change = { set: { theme: "dark" } };
    const notFound = { reason: "session-not-found", applied: "no" };

    expect(await acme.revoke({ sessionId }, { subject: "mallory" })).toMatchObject({
      found: false,
    });
    expect(await globex.revoke({ sessionId })).toMatchObject({ found: false });
    await expect(acme.update(sessionId, { ...change, subject: "mallory" })).rejects.toMatchObject(
      notFound,
    );
    await expect(globex.update(sessionId, change)).rejects.toMatchObject(notFound);
    expect(await acme.get(sessionId)).toMatchObject({ state: "active", version: 1 });

    await acme.update(sessionId, { ...change, subject: "ada" });
    expect(await acme.revoke({ sessionId }, { subject: "ada" })).toMatchObject({ found: true });
    expect(await validationOutcome(acme, token.reveal())).toBe("revoked");
  });

  it("serves several tenants, although the authority reports no coverage", async () => {
    const options = {
      target: authority.address,
      clientName: "test",
      credentials: "plaintext",
    } as const;
    await using named = currentSdk.createSessionClient({
      ...options,
      tenantIds: ["acme", "globex"],
    });
    await using all = currentSdk.createSessionClient({ ...options, tenantIds: "*" });
    const token = (await named.tenant("globex").create({ subject: "ada" })).token.reveal();
    await all.ready();

    await warmCache(named.tenant("globex"), token);
    expect(await validationOutcome(all.tenant("globex"), token)).toBe("valid");
    expect(all.status()).toMatchObject({ entries: 0, coveredTenants: 0 });
    expect(await all.validateAnyTenant(token)).toEqual({
      kind: "unavailable",
      reason: "invalid-field",
    });
  });
});

describe.each(FIRST)("release $name, which has no encryption (S-58)", ({ name }) => {
  it("neither shows nor changes an encrypted session, and revokes it", async () => {
    const { api } = await deployment.startAuthority({
      configuration: keyedConfiguration(deployment, { ids: ["a"], write: "a" }),
      redis: { url: redis.url },
    });
    const set = new Map([["restricted", "yes"]]);
    const [created, updated, bare] = [
      await api.create({ attributes: set }),
      await api.create(),
      await api.create(),
    ];
    await api.update({ sessionId: updated.session?.sessionId ?? "", set });
    const before = await api.create({ subject: "bob", attributes: set });
    const raised = await api.rotate({
      token: before.token,
      trigger: RotationTrigger.LOGIN,
      aal: 2,
    });
    const { api: old } = await new Build(name).serveRedis(deployment, redis.url);
    expect((await old.validate(bare.token)).outcome).toBe(ValidationOutcome.VALID);

    for (const { token, session } of [created, updated, raised]) {
      const change = { sessionId: session?.sessionId ?? "", set: new Map([["cart", "7"]]) };
      expect((await failure(old.validate(token))).code).toBe("UNAVAILABLE");
      await failure(old.update(change));
      expect((await api.validate(token)).session?.attributes).toEqual(set);
      expect((await old.revoke({ target: { $case: "token", value: token } })).found).toBe(true);
      expect((await api.validate(token)).outcome).toBe(ValidationOutcome.REVOKED);
    }
  });
});

/** Makes a service's usual calls, and has `other` revoke sessions that `client` has cached. */
async function exerciseSessions(client: SessionClient, other: SessionClient): Promise<void> {
  await client.ready({ signal: AbortSignal.timeout(60_000) });
  const { token, session } = await client.create({ subject: "ada", device: { id: "phone" } });
  const { sessionId } = session;
  await warmCache(client, token.reveal());

  expect(await client.list("ada")).toMatchObject({ sessions: [{ sessionId }] });
  const updated = await client.update(sessionId, { set: { theme: "dark" } });
  expect([...updated.session.attributes]).toEqual([["theme", "dark"]]);

  const following = client.follow(token);
  let current = token;
  for (let rotations = 0; rotations < 6; rotations += 1) {
    const rotated = await client.rotate(current, { trigger: "periodic" });
    if (rotated.kind !== "rotated") throw new Error(`Not rotated: ${rotated.outcome}`);
    current = rotated.token;
    expect(await validationOutcome(client, current.reveal())).toBe("valid");
  }
  expect(following.signal.aborted).toBe(false);

  await warmCache(client, current.reveal());
  await other.revoke({ sessionId }, { reason: "user-logout" });
  expect(await msUntilDropped(client, current.reveal(), performance.now())).toBeLessThan(L_MS);
  expect(await validationOutcome(client, current.reveal())).toBe("revoked");
  await eventually(() => following.signal.aborted);

  const second = await client.create({ subject: "ada" });
  await warmCache(client, second.token.reveal());
  await other.revokeSubject("ada");
  expect(await msUntilDropped(client, second.token.reveal(), performance.now())).toBeLessThan(L_MS);
  expect(await validationOutcome(client, second.token.reveal())).toBe("revoked");
}
