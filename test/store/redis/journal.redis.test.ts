// F-23: what an instance repairs and reports after Redis has gone back to older data.

import { mkdirSync, readdirSync, readFileSync, renameSync, rmSync } from "node:fs";
import { join } from "node:path";

import { PARTITION_COUNT } from "#server/session/partition.ts";
import { mintSessionId } from "#server/session/token.ts";
import { JournalDirectory } from "#server/store/redis/journal/journal-directory.ts";
import type { RedisStoreOptions } from "#server/store/redis/redis-store.ts";
import { afterEach, beforeEach, describe, expect, it } from "vitest";

import { deployment } from "../../kit/deployment/vitest.ts";
import { withLeastPrivilege } from "../../kit/redis/acl.ts";
import { backUp } from "../../kit/redis/snapshots.ts";
import type { RedisServer } from "../../kit/redis/start-redis.ts";
import { CollectedLog } from "../../kit/telemetry/collected-log.ts";
import { eventually } from "../../kit/time/eventually.ts";
import {
  cause,
  freshDigest,
  PARTITION,
  request,
  type SessionCredential,
  SUBJECT,
  subjectOf,
  TENANT,
  type World,
} from "../contract/world.ts";
import { joinWorld } from "./fixtures.ts";

const HOUR_MS = 3_600_000;

let server: RedisServer;
let journalPath: string;
const stops: (() => Promise<void>)[] = [];

beforeEach(async () => {
  server = await deployment.startRedis();
  journalPath = deployment.folder();
});

afterEach(stopAll);

async function stopAll() {
  for (const stop of stops.splice(0)) await stop();
}

/** Starts an instance whose Redis user has only the documented permissions. */
async function start(options: Partial<RedisStoreOptions> = { journalPath }) {
  const log = new CollectedLog();
  const url = await withLeastPrivilege(server.url);
  const { harness, world } = await joinWorld(url, { namespace: "t:", log, ...options });
  stops.push(() => harness.store.close());
  return Object.assign(world, {
    async warnings() {
      await world.elapse(200);
      return log.entries.filter(({ level, fields }) => level === "warn" && "history" in fields);
    },
  });
}

/** Stops every instance, restores the backup and starts a new instance. */
async function restart(restore: () => Promise<void>, options?: Partial<RedisStoreOptions>) {
  await stopAll();
  await restore();
  return await start(options);
}

function hasEvents(name: string) {
  return readFileSync(join(journalPath, name), "utf8").includes('"event":');
}

function journalText() {
  return readdirSync(journalPath)
    .map((name) => readFileSync(join(journalPath, name), "utf8"))
    .join("");
}

const ENDINGS: Record<string, (world: World, session: SessionCredential) => Promise<unknown>> = {
  "a revocation": (world, session) => world.revoke(session),
  "a revocation of the subject": (world) => world.revokeSubject(),
  "a revocation of the tenant": (world) => world.revokeTenant(),
  "a revocation of the client": (world) => world.revokeTenant({ clientId: "web" }),
  "a revocation by creation time": async (world) => {
    await world.elapse(10_000);
    await world.revokeTenant({ createdBeforeMs: Date.now() + 5_000 });
  },
  "a revocation of everything": (world) => world.revokeScope({ kind: "all" }),
  "a revocation of the device": (world) =>
    world.store.sessions.revokeDevice(world.deviceCommand({ deviceId: "laptop" })),
  "an eviction": (world) => world.create({ policy: { maxSessionsPerSubject: 1 } }),
  "a rotation at login": (world, session) => world.rotate(session, "login"),
  "one session's part of updateSubject": (world, { sessionId }) =>
    world.store.sessions.update({
      ...{ sessionId, data: Buffer.from("demoted"), expectedVersion: 1, invalidateCaches: true },
      ...{ subjectChange: { order: 1, keys: ["role"] }, request: undefined, eventId: "demotion" },
    }),
  "a login from an anonymous session": (world, { sessionId, tokenDigest }) =>
    world.store.sessions.replace({
      sessionId,
      presentedDigest: tokenDigest,
      successorId: mintSessionId(PARTITION),
      eventId: "replaced",
    }),
};

describe("after a restore, an instance with a journal", () => {
  it.each(Object.entries(ENDINGS))("repeats %s before its first response", async (_, end) => {
    const before = await start();
    const session = await before.create();
    const restore = await backUp(server);
    await end(before, session);

    const after = await restart(restore);

    expect(await after.outcome(session)).toMatch(/^(revoked|rotated)$/);
    expect(await after.outcome(await after.create())).toBe("valid");
    expect(after.store.health()).toMatchObject({
      eventsReplayed: 1,
      rollbackEvidence: ["journal"],
    });
  });

  it("keeps the sessions that were exempt, of another subject or rotated before the backup", async () => {
    const before = await start();
    const exempt = await before.rotate(await before.create(), "login");
    const other = await before.create({ subject: subjectOf(PARTITION) });
    const ended = await before.create();
    const restore = await backUp(server);
    await before.revokeSubject({ exceptSessionId: exempt.sessionId });

    const after = await restart(restore);

    expect(await after.outcome(ended)).toBe("revoked");
    expect([await after.outcome(exempt), await after.outcome(other)]).toEqual(["valid", "valid"]);
  });

  it("announces a subject's revocation as a change of the whole tenant (P-38)", async () => {
    const before = await start();
    await before.create();
    const restore = await backUp(server);
    await before.revokeSubject();

    const after = await restart(restore);

    expect(await after.events(before.start)).toMatchObject([
      { kind: "changed", tenantId: TENANT, target: { kind: "tenant", clientId: "" } },
    ]);
  });

  it("ends the sessions that another instance served in the meantime, but no new ones", async () => {
    const before = await start();
    const old = await before.create();
    const restore = await backUp(server);
    await before.revokeSubject();
    const unaware = await restart(restore, {});
    const fresh = await unaware.create();
    expect(await unaware.outcome(old)).toBe("valid");

    await start();

    expect([await unaware.outcome(old), await unaware.outcome(fresh)]).toEqual([
      "revoked",
      "valid",
    ]);
  });

  it("repeats a revocation that it only read from the log", async () => {
    const [reader, writer] = [await start(), await start({})];
    const session = await writer.create();
    const restore = await backUp(server);
    await writer.revoke(session);
    await reader.events();

    expect(await (await restart(restore)).outcome(session)).toBe("revoked");
  });

  it("repeats a revocation that has left its memory, without a restart", async () => {
    const world = await start();
    const session = await world.create();
    const restore = await backUp(server);
    await world.revoke(session);
    await world.elapse(HOUR_MS);

    await restore();
    await withLeastPrivilege(server.url);

    expect(await eventually(() => world.outcome(session))).toBe("revoked");
  });

  it("does not report the same loss at its next start, but repairs a second restore", async () => {
    const before = await start();
    const session = await before.create();
    const restore = await backUp(server);
    await before.revoke(session);
    await restart(restore);
    await stopAll();

    expect((await start()).store.health().rollbackEvidence).toEqual([]);
    expect(await (await restart(restore)).outcome(session)).toBe("revoked");
  });

  it("reports nothing if the backup lacks no revocation", async () => {
    const before = await start();
    await before.revoke(await before.create());

    const after = await restart(await backUp(server));

    expect(await after.warnings()).toEqual([]);
    expect(after.store.health().rollbackEvidence).toEqual([]);
  });

  it("serves and raises the alert if a file is unreadable, and replays it once it is readable", async () => {
    const before = await start();
    const session = await before.create();
    const restore = await backUp(server);
    await before.revoke(session);
    await stopAll();
    const path = join(journalPath, readdirSync(journalPath).find(hasEvents) ?? "");
    renameSync(path, `${path}.aside`);
    mkdirSync(path);

    const after = await restart(restore);
    expect(await after.outcome(session)).toBe("valid");
    expect(after.store.health().journal?.isIncomplete).toBe(true);

    rmSync(path, { recursive: true });
    renameSync(`${path}.aside`, path);
    await after.elapse(60_000);
    await after.head();
    expect(await after.outcome(session)).toBe("revoked");
  });
});

describe("the journal", () => {
  it.each(Object.entries(ENDINGS))("has %s when the call returns", async (_, end) => {
    const world = await start();
    const session = await world.create();

    await end(world, session);
    const text = journalText();

    expect(text).toMatch(/"event":/);
    for (const secret of [session.tokenDigest.slice(0, 16), SUBJECT, cause().reasonUser]) {
      expect(text).not.toContain(secret);
    }
  });

  it("has a rotation at login that the instance only confirmed to a retry", async () => {
    const [second, first] = [await start(), await start({})];
    const session = await first.create();
    const call = { request: request("login"), successorDigest: freshDigest() };
    await first.rotate(session, "login", call);

    await second.rotate(session, "login", call);

    expect(journalText()).toContain(session.sessionId);
  });

  it("has each event once, although the instance both wrote and read it", async () => {
    const world = await start();
    await world.revoke(await world.create());
    await world.events();
    await stopAll();

    expect(journalText().match(/"event":/g)).toHaveLength(1);
  });

  it.each([
    ["created just before it stopped", true],
    ["only learned of in a pull", false],
  ])("retains an event for the lifetime of a session that the instance %s", async (_, isOwn) => {
    const before = await start();
    const policy = {
      idleTimeoutMs: 0,
      absoluteTimeoutMs: 90 * HOUR_MS,
      recoveryWindowMs: 10 * HOUR_MS,
    };
    const session = await (isOwn ? before : await start({})).create({ policy });
    await before.revoke(session);
    if (!isOwn) await before.head();
    await stopAll();
    const { state } = await new JournalDirectory(journalPath, "t:").scan();
    expect(state.lifetimeMs).toBe(100 * HOUR_MS);

    const after = await start({ journalPath, rememberForMs: 0 });
    await after.elapse(99 * HOUR_MS);
    await stopAll();
    expect(journalText()).toContain(session.sessionId);

    const later = await start({ journalPath, rememberForMs: 0 });
    await later.elapse(101 * HOUR_MS);
    await eventually(() => !journalText().includes(session.sessionId));
  });
});

describe("the incident mode", () => {
  async function setIncident({ store }: World, lastsMs: number) {
    return await store.setIncident({
      ...{ partition: PARTITION, lastsMs, rank: 0, leads: true, eventId: "incident" },
      ...{ maxStalenessMs: 500, stopCaching: false, stopCreating: true },
      ...{ audit: undefined, reasonAdmin: "" },
    });
  }

  async function incidentOf({ store }: World) {
    const { incident, events } = await eventually(() => store.log.pull(PARTITION, undefined, 1));
    expect(events).toEqual([]);
    return incident;
  }

  it("returns with its original end, from an instance that only read it", async () => {
    const [reader, writer] = [await start({}), await start({})];
    const restore = await backUp(server);
    const { endsAtMs = 0 } = await setIncident(writer, HOUR_MS);
    await reader.head();
    await stops.pop()?.();

    await restore();
    await withLeastPrivilege(server.url);

    const incident = await incidentOf(reader);
    expect(incident).toMatchObject({ maxStalenessMs: 500, stopCaching: false, stopCreating: true });
    const stored = await reader.store.setIncident({
      ...{ partition: PARTITION, lastsMs: 0, rank: 1, leads: false, eventId: "ignored" },
      ...{ maxStalenessMs: undefined, stopCaching: false, stopCreating: false },
      ...{ audit: undefined, reasonAdmin: "" },
    });
    expect(stored.endsAtMs).toBe(endsAtMs);
    expect((await reader.head()).sequence).toBe(0);
  });

  it("returns from the journal", async () => {
    const before = await start();
    const restore = await backUp(server);
    await setIncident(before, HOUR_MS);
    expect(journalText()).toContain(" 500 0 1");

    expect(await incidentOf(await restart(restore))).toMatchObject({ stopCreating: true });
  });

  it("stays ended if only the backup has it", async () => {
    const before = await start();
    await setIncident(before, HOUR_MS);
    const restore = await backUp(server);
    await setIncident(before, 0);

    expect(await incidentOf(await restart(restore))).toBeUndefined();
  });
});

describe("without a journal", () => {
  it("a new instance warns that Redis restarted unobserved, and names the time of its data", async () => {
    const before = await start({});
    const { record } = await before.create();

    const after = await restart(await backUp(server), {});

    const [warning] = await after.warnings();
    expect(warning?.fields).toMatchObject({ history: "restarted" });
    const dataUntilMs = Date.parse(String(warning?.fields["dataUntil"]));
    expect(dataUntilMs).toBeGreaterThanOrEqual(record.createdAtMs);
    expect(after.store.health().rollbackEvidence).toEqual(["restarted"]);
    await after.elapse(HOUR_MS);
    expect(after.store.health().rollbackEvidence).toEqual([]);
  });

  it("a running instance warns if Redis restarts with older data, even if no event is missing", async () => {
    const world = await start({});
    const restore = await backUp(server);
    await world.elapse(2_900);
    await world.head();

    await restore();
    await withLeastPrivilege(server.url);
    await eventually(() => world.head());

    expect(await world.warnings()).toMatchObject([{ fields: { history: "lost" } }]);
  });

  it("a restart that loses nothing is no evidence for a running instance", async () => {
    const world = await start({});
    await world.revoke(await world.create());
    const restore = await backUp(server);

    await restore();
    await withLeastPrivilege(server.url);
    await eventually(() => world.head());

    expect(world.store.health().rollbackEvidence).toEqual([]);
  });

  it("a client's position that Redis lacks gives one warning and revokes nothing", async () => {
    const before = await start({});
    const session = await before.create();
    const restore = await backUp(server);
    await before.revoke(session);
    const position = await before.head();
    await restart(restore, {});
    await stopAll();
    const after = await start({});

    await after.store.log.pullHistory(PARTITION, position, 10);
    await after.warnings();
    await after.store.log.pullHistory(PARTITION, position, 10);

    expect(await after.warnings()).toMatchObject([{ fields: { history: "client" } }]);
    expect(after.store.health().rollbackEvidence).toEqual(["client"]);
    expect(await after.outcome(session)).toBe("valid");
  });

  it("a first start is no evidence", async () => {
    const { store } = await start({});
    for (let partition = 0; partition < PARTITION_COUNT; partition += 1) {
      await store.log.pull(partition, undefined, 1);
    }

    expect(store.health().rollbackEvidence).toEqual([]);
  });
});
