import type { Authority } from "#server/authority/create-authority.js";
import * as sdkOfToday from "@coatcheck/client";
import type { SessionClient } from "@coatcheck/client";
import { afterAll, afterEach, beforeAll, describe, expect, inject, it } from "vitest";

import { createAuthority } from "../../fixtures/authority.js";
import { eventually } from "../../fixtures/eventually.js";
import { freshNamespace, startReplica, type Replica } from "../../fixtures/replica.js";
import { msUntilDropped, say, warm } from "../../fixtures/services.js";
import { earlierBuild, type EarlierSdk } from "../support/earlier-build.js";

/*
 * F-28 and J-32: the build from before owners, token families and reports of refusals, beside
 * this one. Its sources come out of the project's history: a copy without one skips this file.
 */

const L_MS = 3_000;
const build = earlierBuild();

let sdkOfBefore: EarlierSdk;
let authorityOfBefore: Replica;
let authority: Authority;
const open: SessionClient[] = [];

function connect(sdk: EarlierSdk, target: string, tenantId = "acme"): SessionClient {
  const options = { target, tenantId, clientName: "test", credentials: "plaintext" } as const;
  const client = sdk.createSessionClient(options);
  open.push(client);
  return client;
}

afterEach(async () => {
  for (const client of open.splice(0)) await client.close();
});

describe.skipIf(build === undefined)("two builds of different age", () => {
  beforeAll(async () => {
    if (build === undefined) return;
    sdkOfBefore = await build.loadSdk();
    authorityOfBefore = await build.startAuthority();
    authority = await createAuthority();
  });

  afterAll(async () => {
    await authorityOfBefore.child.kill();
    await authority.close();
  });

  it("an SDK of before does at this authority all that it knows", async () => {
    await doAll(connect(sdkOfBefore, authority.address), connect(sdkOfToday, authority.address));
  });

  it("this SDK does at an authority of before all that both know", async () => {
    const { address } = authorityOfBefore;
    await doAll(connect(sdkOfToday, address), connect(sdkOfBefore, address));
  });

  it("this SDK filters attributes itself at an authority of before, and is told no history", async () => {
    const client = connect(sdkOfToday, authorityOfBefore.address);
    const { session } = await client.create({ subject: "eve", attributes: { "a/b": "1", c: "2" } });

    const { attributes } = await client.get(session.sessionId, { prefix: "a/" });

    expect([...attributes.keys()]).toEqual(["a/b"]);
    await expect(client.history(session.sessionId)).rejects.toMatchObject({
      reason: "not-implemented",
    });
  });

  it("this SDK changes no session of another owner at an authority that compares none", async () => {
    const acme = connect(sdkOfToday, authorityOfBefore.address);
    const globex = connect(sdkOfToday, authorityOfBefore.address, "globex");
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
    expect(await say(acme, token.reveal())).toBe("revoked");
  });

  it("this SDK serves several tenants at an authority that tells no coverage", async () => {
    const options = {
      target: authorityOfBefore.address,
      clientName: "test",
      credentials: "plaintext",
    } as const;
    await using named = sdkOfToday.createSessionClient({
      ...options,
      tenantIds: ["acme", "globex"],
    });
    await using all = sdkOfToday.createSessionClient({ ...options, tenantIds: "*" });
    const token = (await named.tenant("globex").create({ subject: "ada" })).token.reveal();
    await all.ready();

    await warm(named.tenant("globex"), token);
    expect(await say(all.tenant("globex"), token)).toBe("valid");
    expect(all.status()).toMatchObject({ entries: 0, coveredTenants: 0 });
    expect(await all.validateAnyTenant(token)).toEqual({
      kind: "unavailable",
      reason: "invalid-field",
    });
  });

  it("replicas of both serve one Redis, each what the other one wrote", async () => {
    const redisUrl = inject("redisUrl");
    const namespace = freshNamespace();
    const [before, today] = await Promise.all([
      build?.startAuthority({ COATCHECK_REDIS_URL: redisUrl, COATCHECK_NAMESPACE: namespace }),
      startReplica({ redisUrl, namespace }),
    ]);
    const atBefore = connect(sdkOfBefore, before?.address ?? "");
    const atToday = connect(sdkOfToday, today.address);

    await doAll(atBefore, atToday);
    await doAll(atToday, atBefore);
    // In the middle of an upgrade nobody knows which of them a call comes to.
    const atBoth = connect(sdkOfToday, `ipv4:${before?.address ?? ""},${today.address}`);
    for (let calls = 0; calls < 6; calls += 1) {
      const { sessionId } = (await atBoth.create({ subject: "ada" })).session;
      const stranger = await atBoth.revoke({ sessionId }, { subject: "mallory" });
      expect(stranger.found).toBe(false);
      expect((await atBoth.revoke({ sessionId }, { subject: "ada" })).alreadyRevoked).toBe(false);
    }

    await Promise.all([before?.child.kill(), today.child.kill()]);
  });
});

/** Does what a service does with sessions, and has `other` revoke what `client` holds in memory. */
async function doAll(client: SessionClient, other: SessionClient): Promise<void> {
  await client.ready({ signal: AbortSignal.timeout(60_000) });
  const { token, session } = await client.create({ subject: "ada", device: { id: "phone" } });
  const { sessionId } = session;
  await warm(client, token.reveal());

  expect(await client.list("ada")).toMatchObject({ sessions: [{ sessionId }] });
  const updated = await client.update(sessionId, { set: { theme: "dark" } });
  expect([...updated.session.attributes]).toEqual([["theme", "dark"]]);

  const following = client.follow(token);
  let current = token;
  for (let rotations = 0; rotations < 6; rotations += 1) {
    const rotated = await client.rotate(current, { trigger: "periodic" });
    if (rotated.kind !== "rotated") throw new Error(`Not rotated: ${rotated.outcome}`);
    current = rotated.token;
    expect(await say(client, current.reveal())).toBe("valid");
  }
  expect(following.signal.aborted).toBe(false);

  await warm(client, current.reveal());
  await other.revoke({ sessionId }, { reason: "user-logout" });
  expect(await msUntilDropped(client, current.reveal(), performance.now())).toBeLessThan(L_MS);
  expect(await say(client, current.reveal())).toBe("revoked");
  await eventually(() => following.signal.aborted);

  const second = await client.create({ subject: "ada" });
  await warm(client, second.token.reveal());
  await other.revokeSubject("ada");
  expect(await msUntilDropped(client, second.token.reveal(), performance.now())).toBeLessThan(L_MS);
  expect(await say(client, second.token.reveal())).toBe("revoked");
}
