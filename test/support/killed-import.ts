import { deepEqual, equal, ok } from "node:assert/strict";
import { randomUUID } from "node:crypto";
import { existsSync } from "node:fs";
import { join } from "node:path";

import { createAuthority } from "#server/authority/create-authority.js";
import { createRedisStore } from "#server/store/redis/redis-store.js";
import { Redis } from "ioredis";

import { type Child, startChild } from "./child.js";
import { exchange } from "./migration.js";
import { keysOf } from "./redis-harness.js";
import { startRedisServer } from "./redis-server.js";
import { SessionApi } from "./session-api.js";
import { boundStore } from "./wrapped-store.js";

/** An old store and an authority, in two databases of a Redis of their own. */
export interface ImportWorld {
  readonly old: Redis;
  readonly own: Redis;
  readonly api: SessionApi;
  readonly folder: string;
  /** Runs after each creation, before the authority goes on. */
  afterCreate?: () => Promise<void>;
  /** Starts `coatcheck import` with these arguments. */
  start(...args: string[]): Child;
  close(): Promise<void>;
}

/** The figures of an import that was killed and resumed. */
interface KilledImport {
  readonly atKill: number;
  readonly records: number;
  readonly exchanged: number;
  /** The report of the second run. */
  readonly report: string;
}

/** Starts them. No limit hides a second session of a subject, and no grace a second exchange. */
export async function startImportWorld(): Promise<ImportWorld> {
  const server = await startRedisServer();
  const from = `${server.url}/1`;
  const authority = await createAuthority({
    policies: { default: { rotationGraceMs: 0, maxSessionsPerSubject: 0 } },
    limits: {
      eventLoopDelayMaxMs: 0,
      storeWaitMaxMs: 10_000,
      createsPerTenantMax: 0,
      createsPerCallerMax: 0,
    },
    createStore: (options) => {
      const store = createRedisStore({
        ...options,
        url: server.url,
        namespace: "cc:",
        dangerousRedis: true,
      });
      const create: typeof store.sessions.create = async (...call) => {
        const result = await store.sessions.create(...call);
        await world.afterCreate?.();
        return result;
      };
      return { ...boundStore(store), sessions: { ...store.sessions, create } };
    },
  });
  const command = [
    "--target",
    authority.address,
    "--json",
    "import",
    "--from",
    from,
    "--rate",
    "100000",
  ];
  const world: ImportWorld = {
    old: new Redis(from),
    own: new Redis(server.url),
    api: new SessionApi(authority.address),
    folder: server.folder,
    start: (...args) => startChild("server/src/cli/coatcheck.ts", { args: [...command, ...args] }),
    close: async () => {
      world.api.close();
      world.old.disconnect();
      world.own.disconnect();
      await authority.close();
      await server.stop();
    },
  };
  return world;
}

/**
 * Imports sessions of connect-redis into an empty world, kills the command with SIGKILL in the call
 * that reaches the half, and runs it again. Throws unless each subject has one record, and each
 * hundredth cookie buys its own session for one of two calls.
 */
export async function killAndResume(world: ImportWorld, size: number): Promise<KilledImport> {
  const ids = Array.from({ length: size }, () => randomUUID());
  const seeding = world.old.pipeline();
  for (const [user, id] of ids.entries()) {
    seeding.set(
      `sess:${id}`,
      JSON.stringify({ cookie: { path: "/" }, passport: { user } }),
      "EX",
      86_400,
    );
  }
  await seeding.exec();
  const checkpoint = join(world.folder, "checkpoint.json");
  const args = ["acme", "--format", "connect-redis", "--checkpoint", checkpoint];

  const first = world.start(...args);
  let created = 0;
  world.afterCreate = async () => {
    created += 1;
    if (created === Math.floor(size / 2)) await first.kill("SIGKILL");
  };
  equal((await first.exited).signal, "SIGKILL", first.stderr);
  const atKill = created;
  ok(existsSync(checkpoint));
  const second = world.start(...args);
  equal((await second.exited).code, 0, second.stderr);
  ok(!existsSync(checkpoint));

  const keys = await keysOf(world.own, "cc:{??}:s:");
  const subjects = await world.own.pipeline(keys.map((key) => ["hget", key, "subject_id"])).exec();
  deepEqual(
    subjects?.map(([, subject]) => Number(subject)).sort((a, b) => a - b),
    [...ids.keys()],
  );
  equal((await keysOf(world.own, "cc:{??}:t:")).length, 2 * size);
  const sample = [...ids.entries()].filter(([user]) => user % 100 === 0);
  for (const [user, foreignId] of sample) {
    const answers = await Promise.all(
      [0, 1].map(() => exchange(world.api, { tenantId: "acme", foreignId })),
    );
    const [token = "", ...more] = answers
      .map((answer) => answer.token)
      .filter((text) => text !== "");
    equal(more.length, 0);
    equal((await world.api.validate(token)).session?.subject, String(user));
  }
  return { atKill, records: keys.length, exchanged: sample.length, report: second.stdout };
}
