// During a rolling upgrade, two builds share one Redis and serve each other's SDKs (F-28, J-32).

import * as currentSdk from "@coatcheck/client";
import type { SessionClient } from "@coatcheck/client";
import { describe, expect, it } from "vitest";

import { msUntilDropped, validationOutcome, warmCache } from "../kit/clients/sdk.ts";
import { LONG_TIMING } from "../kit/deployment/timing.ts";
import { deployment, suiteDeployment } from "../kit/deployment/vitest.ts";
import { eventually } from "../kit/time/eventually.ts";
import { Build } from "./support/build.ts";
import { SUPPORTED } from "./support/releases.ts";

const L_MS = 3_000;

const redis = await suiteDeployment().startRedis({ config: { appendonly: "yes" } });

function connect(sdk: typeof currentSdk, target: string, tenantId = "acme"): SessionClient {
  const options = { target, tenantId, clientName: "test", credentials: "plaintext" } as const;
  return deployment.use(sdk.createSessionClient({ ...options, ...LONG_TIMING.client }));
}

describe.each(SUPPORTED)("release $name beside the current build on one Redis", ({ name }) => {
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
    // Both builds share the idempotency records.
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
