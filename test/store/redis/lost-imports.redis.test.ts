// A restore or failover loses imported sessions, while their old store still has them. A revoked
// session must not be imported again, and every other one must be.

import { readdirSync, statSync } from "node:fs";
import { join } from "node:path";

import { PARTITION_COUNT } from "#server/session/partition.ts";
import { createRedisStore } from "#server/store/redis/redis-store.ts";
import { applyJournals } from "#server/store/redis/restore.ts";
import type { Store } from "#server/store/store.ts";
import type { SessionClient } from "@coatcheck/client";
import { session } from "@coatcheck/client/express-session";
import { EraseSubjectRequest, RevocationReason, RevokeAllSessionsRequest } from "@coatcheck/proto";
import expressSession from "express-session";
import { beforeEach, describe, expect, it, onTestFinished } from "vitest";

import { startApplication } from "../../adapters/express-session/application.ts";
import { collectWarnings } from "../../adapters/express-session/shop.ts";
import { Visitor } from "../../adapters/express-session/visitor.ts";
import { invoke, type SessionApi } from "../../kit/clients/session-api.ts";
import { Deployment } from "../../kit/deployment/deployment.ts";
import { LONG_TIMING } from "../../kit/deployment/timing.ts";
import { deployment } from "../../kit/deployment/vitest.ts";
import { withLeastPrivilege } from "../../kit/redis/acl.ts";
import { scanKeys } from "../../kit/redis/harness.ts";
import { backUp } from "../../kit/redis/snapshots.ts";
import type { RedisServer } from "../../kit/redis/start-redis.ts";
import { eventually } from "../../kit/time/eventually.ts";

const DAY_MS = 86_400_000;
const OPTIONS = { namespace: "t:", ...LONG_TIMING.authority, commandTimeoutMs: 10_000 };
const OLD_ID = "an-id-from-the-old-store";
const ADA = { subject: "ada", clientId: "web", device: { id: "phone" } };

/** A running authority instance. */
interface Instance {
  readonly api: SessionApi;
  readonly tenant: (tenantId: string) => SessionClient;
  /** Waits until every partition is open, and thus replayed. */
  readonly opened: () => Promise<void>;
  readonly stop: () => Promise<void>;
}

/** The imported session of ada, in a tenant of its own. */
interface ImportedSession {
  readonly api: SessionApi;
  readonly sessions: SessionClient;
  readonly tenantId: string;
  readonly sessionId: string;
  readonly token: string;
}

type Action = (moved: ImportedSession) => Promise<unknown>;

const ENDING: Readonly<Record<string, Action>> = {
  id: ({ sessions, sessionId }) => sessions.revoke({ sessionId }),
  token: ({ sessions, token }) => sessions.revoke({ token }),
  subject: ({ sessions }) => sessions.revokeSubject("ada"),
  device: ({ sessions }) => sessions.revokeSubject("ada", { deviceId: "phone" }),
  tenant: ({ sessions }) => sessions.revokeTenant(),
  client: ({ sessions }) => sessions.revokeTenant({ clientId: "web" }),
  before: ({ sessions }) => sessions.revokeTenant({ createdBeforeMs: Date.now() }),
  imported: ({ sessions }) => sessions.revokeImported(OLD_ID),
  rotation: ({ sessions, token }) => sessions.rotate(token, { trigger: "privilege-change" }),
  erasure: ({ api: { admin }, tenantId }) =>
    invoke(
      admin.eraseSubject.bind(admin),
      EraseSubjectRequest.create({ tenantId, subject: "ada" }),
    ),
};

const HARMLESS: Readonly<Record<string, Action>> = {
  nothing: () => Promise.resolve(),
  exempt: ({ sessions, sessionId }) =>
    sessions.revokeSubject("ada", { exceptSessionId: sessionId }),
  "other-subject": ({ sessions }) => sessions.revokeSubject("bob"),
  "other-device": ({ sessions }) => sessions.revokeSubject("ada", { deviceId: "laptop" }),
  "other-client": ({ sessions }) => sessions.revokeTenant({ clientId: "app" }),
  "other-time": ({ sessions }) => sessions.revokeTenant({ createdBeforeMs: Date.now() - DAY_MS }),
  "other-session": async ({ sessions }) =>
    await sessions.revoke({ token: (await sessions.create(ADA)).token }),
};

let server: RedisServer;
let url: string;
let folder: string;

beforeEach(async () => {
  server = await deployment.startRedis();
  url = server.url;
  folder = deployment.folder();
});

async function start(journal?: string): Promise<Instance> {
  const journalPath = journal === undefined ? undefined : join(folder, journal);
  let store: Store | undefined;
  const owner = new Deployment(LONG_TIMING);
  onTestFinished(() => owner.stop());
  const authority = await owner.startAuthority({
    createStore: (options) =>
      (store = createRedisStore({
        ...options,
        ...OPTIONS,
        url,
        journalPath,
        dangerousRedis: true,
      })),
  });
  async function opened(): Promise<void> {
    await eventually(async () => {
      const reads = Array.from({ length: PARTITION_COUNT }, async (_, partition) => {
        await store?.log.pull(partition, undefined, 1);
        await store?.sessions.upsertImportMapping({ partition, mappingKey: "none" });
      });
      return (await Promise.allSettled(reads)).every(({ status }) => status === "fulfilled");
    });
  }
  function tenant(tenantId: string): SessionClient {
    return owner.sdk(authority, { tenantId });
  }
  await opened();
  return { api: authority.api, tenant, opened, stop: () => owner.stop() };
}

async function apply(...journals: readonly string[]): Promise<number> {
  const options = { ...OPTIONS, url: await withLeastPrivilege(url), logRetention: 10_000 };
  const paths = journals.map((journal) => join(folder, journal));
  return (await applyJournals(options, paths)).revocations;
}

async function move(
  { tenant }: Instance,
  tenantId: string,
): Promise<Omit<ImportedSession, "api" | "sessions">> {
  const sessions = tenant(tenantId);
  expect(await sessions.importSession(OLD_ID, ADA)).toBe("imported");
  const exchange = await sessions.exchange(OLD_ID);
  if (exchange.kind !== "exchanged") expect.fail("the exchange failed");
  return { tenantId, sessionId: exchange.session.sessionId, token: exchange.token.reveal() };
}

/** Imports one session for each case, and returns the function that revokes them. */
async function moveAll(importer: Instance): Promise<(revoker: Instance) => Promise<void>> {
  const { admin } = importer.api;
  await move(importer, "all");
  const all = { confirm: "revoke all sessions", reason: RevocationReason.SECURITY_POLICY };
  await invoke(admin.revokeAllSessions.bind(admin), RevokeAllSessionsRequest.create(all));
  await importer.tenant("logout-first").revokeImported(OLD_ID);
  await importer.tenant("revoked-first").revokeSubject("ada");
  await move(importer, "revoked-first");
  const cases = await Promise.all(
    Object.entries({ ...ENDING, ...HARMLESS }).map(async ([name, act]) => ({
      act,
      moved: await move(importer, name),
    })),
  );
  return async ({ api, tenant }) => {
    for (const { act, moved } of cases)
      await act({ ...moved, api, sessions: tenant(moved.tenantId) });
  };
}

async function expectOnlyRevokedEnded({ tenant }: Instance): Promise<void> {
  const ended = [...Object.keys(ENDING), "all", "logout-first"];
  const live = [...Object.keys(HARMLESS), "revoked-first", "never-moved"];
  const results = await Promise.all(
    [...ended, ...live].map(async (name) => {
      const sessions = tenant(name);
      const outcome = await sessions.importSession(OLD_ID, ADA);
      return [name, outcome, (await sessions.exchange(OLD_ID)).kind === "exchanged"];
    }),
  );
  expect(results).toEqual([
    ...ended.map((name) => [name, "ended", false]),
    ...live.map((name) => [name, "imported", true]),
  ]);
}

describe("imports in one journal and their revocations in another", () => {
  async function loseBoth(): Promise<void> {
    const importer = await start("imports");
    const restore = await backUp(server);
    const revokeAll = await moveAll(importer);
    await importer.stop();
    const revoker = await start("revocations");
    await revokeAll(revoker);
    await revoker.stop();
    await restore();
  }

  it("are matched by coatcheck restore, also in a second run", async () => {
    await loseBoth();

    expect(await apply("imports", "revocations")).toBeGreaterThan(0);
    expect(await apply("imports", "revocations")).toBe(0);

    await expectOnlyRevokedEnded(await start());
  });

  it("are matched if two instances replay them, the imports first", async () => {
    await loseBoth();

    await start("imports");

    await expectOnlyRevokedEnded(await start("revocations"));
  });
});

describe("a failover without a journal", () => {
  it("keeps only the revoked sessions from being imported again", async () => {
    const instance = await start();
    const failOver = await backUp(server);
    await (
      await moveAll(instance)
    )(instance);

    await failOver();
    await instance.opened();

    await expectOnlyRevokedEnded(instance);
  });

  it("applies a later revocation to the lost session", async () => {
    const instance = await start();
    const failOver = await backUp(server);
    await move(instance, "acme");
    await failOver();
    await instance.opened();
    const sessions = instance.tenant("acme");

    await sessions.revokeSubject("ada");

    expect(await sessions.importSession(OLD_ID, ADA)).toBe("ended");
  });
});

it("revokes a session that was imported again before the journal was applied", async () => {
  const first = await start("journal");
  const restore = await backUp(server);
  await move(first, "acme");
  await first.tenant("acme").revokeSubject("ada");
  await first.stop();
  await restore();
  const unaware = await start();
  const { sessionId } = await move(unaware, "acme");

  await apply("journal");

  expect(await unaware.tenant("acme").get(sessionId)).toMatchObject({ state: "revoked" });
});

it("replays a journal into an emptied Redis that has opened a second generation", async () => {
  const first = await start("journal");
  const revokeAll = await moveAll(first);
  await revokeAll(first);
  await first.stop();
  await server.admin.flushall();
  await (await start()).stop();
  const restart = await backUp(server);
  await restart();

  const second = await start("journal");

  // The progress must outlast the journal's files, although this Redis has seen no session yet.
  const progress = await scanKeys(server.admin, "t:*}:j:*");
  expect(progress.length).toBeGreaterThan(0);
  for (const key of progress) expect(await server.admin.pttl(key)).toBeGreaterThan(DAY_MS);
  await expectOnlyRevokedEnded(second);
});

it("does not journal a repeated import", async () => {
  const sessions = (await start("journal")).tenant("acme");
  await sessions.importSession(OLD_ID, ADA);
  function bytes(): number {
    const path = join(folder, "journal");
    return readdirSync(path).reduce((sum, name) => sum + statSync(join(path, name)).size, 0);
  }
  const before = bytes();

  for (let run = 0; run < 20; run += 1) await sessions.importSession(OLD_ID, ADA);

  // One line of state may follow the first session.
  expect(bytes() - before).toBeLessThan(500);
});

describe("the express-session replacement", () => {
  const options = { secret: "s", resave: false, saveUninitialized: false };

  async function logIn(store: expressSession.Store, id: number): Promise<Visitor> {
    const cookie = { maxAge: 3_600_000 };
    const old = await startApplication(expressSession({ ...options, store, cookie }));
    const visitor = new Visitor([old]);
    await visitor.logIn(id);
    return visitor;
  }

  async function userAt(
    { tenant }: Instance,
    store: expressSession.Store,
    visitor: Visitor,
  ): Promise<number | undefined> {
    visitor.instances = [
      await startApplication(session(tenant("acme"), { ...options, subject: "passport", store })),
    ];
    return (await visitor.open()).user?.id;
  }

  it("moves a session again after a restore, unless its subject was revoked", async () => {
    const store = new expressSession.MemoryStore();
    const [revoked, other] = [await logIn(store, 7), await logIn(store, 8)];
    const onlyOldCookie = revoked.copy();
    const before = await start("journal");
    const restore = await backUp(server);
    expect(await userAt(before, store, revoked)).toBe(7);
    expect(await userAt(before, store, other)).toBe(8);
    await before.tenant("acme").revokeSubject("7");
    await before.stop();

    await restore();
    await apply("journal");

    const after = await start("journal");
    expect(await userAt(after, store, revoked)).toBeUndefined();
    expect(await userAt(after, store, onlyOldCookie)).toBeUndefined();
    expect(await userAt(after, store, other)).toBe(8);
  });

  describe("with sessions that have not moved", () => {
    /** Starts the application, and logs the users 7, 8 and 9 in at the old one. */
    async function switchOver({ tenant }: Instance) {
      const store = new expressSession.MemoryStore();
      const visitors = [await logIn(store, 7), await logIn(store, 8), await logIn(store, 9)];
      session(tenant("acme"), { ...options, subject: "passport", store });
      await eventually(async () => (await lostHashes()).length === PARTITION_COUNT);
      return async (instance: Instance) => {
        const users = [];
        for (const visitor of visitors) users.push(await userAt(instance, store, visitor));
        return users;
      };
    }

    async function lostHashes(): Promise<string[]> {
      return (await scanKeys(server.admin, "t:*}:l")).filter((key) => key.endsWith(":l"));
    }

    async function banAndDemote({ tenant }: Instance): Promise<void> {
      await tenant("acme").revokeSubject("7");
      await tenant("acme").updateSubject("8", { set: { role: "guest" } });
    }

    it("keeps their marks across a restart of the authority, for 30 days", async () => {
      const first = await start();
      const usersAt = await switchOver(first);
      await banAndDemote(first);
      await first.stop();

      expect(await usersAt(await start())).toEqual([undefined, undefined, 9]);
      for (const key of await lostHashes())
        expect(Math.round((await server.admin.pttl(key)) / DAY_MS)).toBe(30);
    });

    it("replays the marks that a failover has lost", async () => {
      const instance = await start();
      const usersAt = await switchOver(instance);
      const failOver = await backUp(server);
      await banAndDemote(instance);

      await failOver();
      await instance.opened();

      expect(await usersAt(instance)).toEqual([undefined, undefined, 9]);
    });

    it("replays them from a journal into a backup from before the switch", async () => {
      const first = await start("journal");
      const restore = await backUp(server);
      const usersAt = await switchOver(first);
      await banAndDemote(first);
      await first.stop();

      await restore();
      await apply("journal");

      expect(await usersAt(await start("journal"))).toEqual([undefined, undefined, 9]);
    });

    it("refuses moves rather than forget a revocation on a full Redis", async () => {
      const instance = await start();
      const usersAt = await switchOver(instance);
      const warnings = collectWarnings();
      await instance.tenant("acme").create({ subject: "7" });
      await server.admin.config("SET", "maxmemory", "1");
      await instance.tenant("acme").revokeSubject("7");
      await server.admin.config("SET", "maxmemory", "0");

      expect((await usersAt(instance))[0]).toBeUndefined();
      expect(warnings.join()).toContain("must log in again");
    });
  });

  it("leaves two mappings for 430 days, and an import with an expiry for 30 days more", async () => {
    const store = new expressSession.MemoryStore();
    const instance = await start();
    const redis = server.admin;
    async function retainedDays(): Promise<readonly number[]> {
      const keys = await scanKeys(redis, "t:*}:t:");
      const leftMs = await Promise.all(keys.map((key) => redis.pttl(key)));
      return leftMs.map((ms) => Math.round(ms / DAY_MS)).sort((one, other) => one - other);
    }

    await userAt(instance, store, await logIn(store, 7));
    expect(await retainedDays()).toEqual([430, 430]);

    await instance
      .tenant("acme")
      .importSession(OLD_ID, { ...ADA, notAfterMs: Date.now() + DAY_MS });
    expect(await retainedDays()).toEqual([31, 31, 430, 430]);
  });
});
