// Tests the SDK's `watch` against a real authority.

import type { Authority } from "#server/authority/create-authority.ts";
import {
  checkpointRevision,
  effectOnSession,
  type Session,
  type SessionClient,
  type SessionClientOptions,
  type Token,
  type WatchEvent,
} from "@coatcheck/client";
import { expect, it } from "vitest";

import { warmCache } from "../../kit/clients/sdk.ts";
import { callersSection, newServiceKey } from "../../kit/deployment/callers.ts";
import type { InstanceOptions } from "../../kit/deployment/deployment.ts";
import { PRODUCTION_TIMING } from "../../kit/deployment/timing.ts";
import { deployment } from "../../kit/deployment/vitest.ts";
import { eventually } from "../../kit/time/eventually.ts";

type Watch = AsyncIterableIterator<WatchEvent>;

async function start(options: InstanceOptions = {}): Promise<Authority> {
  return await deployment.startAuthority({ drainReconnectMs: 100, ...options });
}

function connect(target: string, options: Partial<SessionClientOptions> = {}): SessionClient {
  return deployment.sdk(target, { tenantIds: ["acme"], ...options });
}

/** Returns the next event that is not `progress`. */
async function next(watch: Watch): Promise<WatchEvent> {
  for (;;) {
    const step = await watch.next();
    if (step.done === true) throw new Error("The watch has ended");
    if (step.value.kind !== "progress") return step.value;
  }
}

async function validated(client: SessionClient, token: Token): Promise<Session> {
  const result = await client.validate(token);
  if (result.kind !== "valid") throw new Error(`The token is ${result.kind}`);
  return result.session;
}

/** Logs `count` events in one partition. */
async function fill(client: Pick<SessionClient, "revokeSubject">, count: number): Promise<void> {
  for (let done = 0; done < count; done += 50) {
    await Promise.all(Array.from({ length: 50 }, () => client.revokeSubject("filler")));
  }
}

it("resumes from the checkpoint that it gave before any event", async () => {
  const { address } = await start();
  const first = connect(address);
  const { kind, checkpoint } = await next(first.watch());
  await first.close();
  const second = connect(address);
  const { session } = await second.create({ subject: "alice" });
  await second.revoke({ sessionId: session.sessionId }, { reason: "user-logout" });

  const watch = second.watch({ checkpoint });

  expect([kind, (await next(watch)).kind]).toEqual(["connected", "connected"]);
  expect(await next(watch)).toMatchObject({
    kind: "revoked",
    reason: "user-logout",
    target: { kind: "session", sessionId: session.sessionId },
  });
});

it("moves a quiet tenant's checkpoint past events that are trimmed later", async () => {
  const { address } = await start({
    // The authority sends progress at a quarter of the staleness bound.
    ...PRODUCTION_TIMING.authority,
    limits: { logEvents: 1_000, watchRingEvents: 1_024 },
  });
  const client = connect(address, { tenantIds: "*" });
  const watch = client.tenant("quiet").watch();
  const { checkpoint: old } = await next(watch);
  await fill(client.tenant("busy"), 1_050);
  const { sessionId } = (await client.tenant("busy").create({ subject: "filler" })).session;
  let checkpoint = old;
  for await (const event of watch) {
    expect(event.kind).toBe("progress");
    ({ checkpoint } = event);
    if ((checkpointRevision(checkpoint, sessionId)?.sequence ?? 0) >= 1_050) break;
  }
  const stale = client.tenant("quiet").watch({ checkpoint: old });
  await next(stale);
  expect(await next(stale)).toMatchObject({ kind: "gap", reason: "too-old" });
  await client.tenant("quiet").revokeSubject("alice");

  const resumed = client.tenant("quiet").watch({ checkpoint });

  expect([(await next(resumed)).kind, (await next(resumed)).kind]).toEqual([
    "connected",
    "revoked",
  ]);
});

it("reports a gap for a checkpoint of another deployment or of other tenants", async () => {
  const [one, other] = await Promise.all([start(), start()]);
  const { checkpoint } = await next(connect(one.address).watch());

  const moved = await next(connect(other.address).watch({ checkpoint }));
  const widened = await next(connect(one.address, { tenantIds: "*" }).watch({ checkpoint }));

  expect(moved).toMatchObject({ kind: "gap", reason: "other-deployment" });
  expect(widened).toMatchObject({ kind: "gap", reason: "tenants-changed" });
  const resumed = connect(other.address).watch({ checkpoint: moved.checkpoint });
  expect((await next(resumed)).kind).toBe("connected");
});

it("loses nothing for a stalled consumer, and does not hold up the cache", async () => {
  const authority = await start();
  const [client, issuer] = [connect(authority.address), connect(authority.address)];
  const { token } = await issuer.create({ subject: "alice" });
  await warmCache(client, token.reveal());
  const watch = client.watch();
  await next(watch);

  await fill(issuer, 1_500);
  await issuer.revoke({ token });
  await eventually(() => client.peek(token)?.kind === "invalid");

  const ids = new Set<string>();
  while (ids.size < 1_501) {
    const event = await next(watch);
    expect(event.kind).toBe("revoked");
    if (event.kind === "revoked") ids.add(event.eventId);
  }
});

it("reports an outage, and then delivers the events that happened during it", async () => {
  const { address, port } = await start();
  const network = await deployment.startProxy({ port });
  const watch = connect(network.address).watch();
  await next(watch);

  network.cut();
  expect(await next(watch)).toMatchObject({ kind: "disconnected" });
  await connect(address).revokeSubject("alice");
  network.heal();

  expect([(await next(watch)).kind, (await next(watch)).kind]).toEqual(["connected", "revoked"]);
});

it("leaves a dead connection together with the cache's stream", async () => {
  const { address, port } = await start({ maxStalenessMs: 1_000 });
  const network = await deployment.startProxy({ port });
  const client = connect(network.address);
  await client.ready();
  await eventually(() => client.status().isStreaming);
  const watch = client.watch();
  await next(watch);
  const { streamsOpened } = client.status().counters;

  network.blackholeExisting();
  await connect(address).revokeSubject("alice");

  // Keepalive alone would take 30 s.
  await eventually(() => client.status().counters.streamsOpened > streamsOpened, {
    timeoutMs: 20_000,
  });
  let event = await next(watch);
  while (event.kind.endsWith("connected")) event = await next(watch);
  expect(event.kind).toBe("revoked");
});

it("ends when its signal aborts or the client closes, and closes its stream", async () => {
  const authority = await start(PRODUCTION_TIMING.authority);
  const client = connect(authority.address);
  const stop = new AbortController();
  const [aborted, closed] = [client.watch({ signal: stop.signal }), client.watch()];
  await Promise.all([next(aborted), next(closed)]);
  const waiting = [aborted.next(), closed.next()];

  stop.abort();
  await eventually(() => authority.stats().watchers === 1);
  await client.close();

  const steps = await Promise.all([...waiting, client.watch().next()]);
  expect(steps.map(({ done }) => done)).toEqual([true, true, true]);
});

it("throws for an unknown caller and for a tenant that is denied", async () => {
  const key = newServiceKey();
  const configuration = callersSection([
    { name: "gateway", roles: ["validator"], tenants: ["other"], key },
  ]);
  const { address } = await start({ configuration });

  for (const [serviceKey, reason] of [
    [newServiceKey(), "caller-unknown"],
    [key, "caller-not-allowed"],
  ] as const) {
    const watch = connect(address, { serviceKey }).watch();
    expect(await next(watch)).toMatchObject({ kind: "disconnected", error: { reason } });
    await expect(watch.next()).rejects.toMatchObject({ name: "SessionAuthorityError", reason });
  }
});

it("says which validated sessions a subject's revocation and a rotation have ended", async () => {
  const client = connect((await start()).address);
  const [earlier, exempt] = [
    await client.create({ subject: "alice" }),
    await client.create({ subject: "alice" }),
  ];
  await warmCache(client, earlier.token.reveal());
  const before = await validated(client, earlier.token);
  const watch = client.watch();
  await next(watch);
  const oldToken = await validated(client, exempt.token);
  await client.revokeSubject("alice", { exceptSessionId: exempt.session.sessionId });
  const rotation = await client.rotate(exempt.token, { trigger: "privilege-change" });
  if (rotation.kind === "invalid") throw new Error("The rotation failed");
  const newToken = await validated(client, rotation.token);
  const later = await validated(client, (await client.create({ subject: "alice" })).token);

  const effects = [await next(watch), await next(watch)].map((event) => [
    event.kind,
    ...[before, oldToken, newToken, later].map((each) => effectOnSession(event, each).kind),
  ]);

  expect(effects).toEqual([
    ["revoked", "ended", "unaffected", "unaffected", "unaffected"],
    ["rotated", "unaffected", "ended", "unaffected", "unaffected"],
  ]);
});
