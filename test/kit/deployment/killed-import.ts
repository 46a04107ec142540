import { deepEqual, equal, ok } from "node:assert/strict";
import { randomUUID } from "node:crypto";
import { existsSync } from "node:fs";
import { join } from "node:path";

import { createRedisStore } from "#server/store/redis/redis-store.js";
import { Redis } from "ioredis";

import { exchange } from "../clients/migration.js";
import { SessionApi } from "../clients/session-api.js";
import { type Child, startChild } from "../process/child.js";
import { scanKeys } from "../redis/harness.js";
import { startRedis } from "../redis/start-redis.js";
import { boundStore } from "../store/wrapped-store.js";
import { createAuthority } from "./authority.js";

/** An old store and an authority, in two databases of a Redis of their own. */
export interface ImportDeployment {
  readonly source: Redis;
  readonly target: Redis;
  readonly api: SessionApi;
  readonly folder: string;
  /** The URL of the old store. */
  readonly from: string;
  /** Runs after each creation, before the authority goes on. */
  afterCreate?: () => Promise<void>;
  /** Starts `coatcheck import` with these arguments and a heap of 512 MB. */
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
export async function startImportDeployment(): Promise<ImportDeployment> {
  const server = await startRedis();
  const from = `${server.url}/1`;
  const authority = await createAuthority({
    policies: { default: { rotationGraceMs: 0, maxSessionsPerSubject: 0 } },
    limits: {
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
  const world: ImportDeployment = {
    source: new Redis(from),
    target: new Redis(server.url),
    api: new SessionApi(authority.address),
    folder: server.folder,
    from,
    start: (...args) =>
      startChild("server/src/cli/coatcheck.ts", {
        args: [...command, ...args],
        nodeArgs: ["--max-old-space-size=512"],
      }),
    close: async () => {
      world.api.close();
      world.source.disconnect();
      world.target.disconnect();
      await authority.close();
      await server.close();
    },
  };
  return world;
}

/**
 * Imports sessions of connect-redis into an empty world, kills the command with SIGKILL in the call
 * that reaches the half, and runs it again. Throws unless each subject has one record, and each
 * hundredth cookie buys its own session for one of two calls.
 */
export async function killAndResume(world: ImportDeployment, size: number): Promise<KilledImport> {
  const ids = Array.from({ length: size }, () => randomUUID());
  const seeding = world.source.pipeline();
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

  const keys = await scanKeys(world.target, "cc:{??}:s:");
  const subjects = await world.target
    .pipeline(keys.map((key) => ["hget", key, "subject_id"]))
    .exec();
  deepEqual(
    subjects?.map(([, subject]) => Number(subject)).sort((a, b) => a - b),
    [...ids.keys()],
  );
  equal((await scanKeys(world.target, "cc:{??}:t:")).length, 2 * size);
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
