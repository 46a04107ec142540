import { deepEqual, equal, ok } from "node:assert/strict";
import { randomUUID } from "node:crypto";
import { existsSync } from "node:fs";
import { join } from "node:path";

import { createRedisStore } from "#server/store/redis/redis-store.ts";
import { Redis } from "ioredis";

import { exchange } from "../clients/migration.ts";
import type { SessionApi } from "../clients/session-api.ts";
import type { Child } from "../process/child.ts";
import { scanKeys } from "../redis/harness.ts";
import { boundStore } from "../store/wrapped-store.ts";
import { Deployment } from "./deployment.ts";

/** A source store and an authority instance, in two databases of a dedicated Redis. */
export interface ImportDeployment {
  readonly source: Redis;
  readonly target: Redis;
  readonly api: SessionApi;
  readonly folder: string;
  /** The URL of the source store. */
  readonly from: string;
  /** Runs after each creation, before the authority responds. */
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

/** Disables the session limit and the rotation grace period, which would hide duplicates. */
export async function startImportDeployment(): Promise<ImportDeployment> {
  const resources = new Deployment();
  const server = await resources.startRedis();
  const from = `${server.url}/1`;
  const authority = await resources.startAuthority({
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
        await deployment.afterCreate?.();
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
  const deployment: ImportDeployment = {
    source: new Redis(from),
    target: new Redis(server.url),
    api: authority.api,
    folder: server.folder,
    from,
    start: (...args) =>
      resources.startChild("server/src/cli/coatcheck.ts", {
        args: [...command, ...args],
        nodeArgs: ["--max-old-space-size=512"],
      }),
    close: async () => {
      deployment.source.disconnect();
      deployment.target.disconnect();
      await resources.stop();
    },
  };
  return deployment;
}

/**
 * Imports sessions of connect-redis into an empty deployment, kills the command with SIGKILL
 * halfway, and runs it again. Throws unless each subject has one record and, for every hundredth
 * cookie, exactly one of two concurrent exchanges returns its session.
 */
export async function killAndResume(
  deployment: ImportDeployment,
  size: number,
): Promise<KilledImport> {
  const ids = Array.from({ length: size }, () => randomUUID());
  const seeding = deployment.source.pipeline();
  for (const [user, id] of ids.entries()) {
    seeding.set(
      `sess:${id}`,
      JSON.stringify({ cookie: { path: "/" }, passport: { user } }),
      "EX",
      86_400,
    );
  }
  await seeding.exec();
  const checkpoint = join(deployment.folder, "checkpoint.json");
  const args = ["acme", "--format", "connect-redis", "--checkpoint", checkpoint];

  const first = deployment.start(...args);
  let created = 0;
  deployment.afterCreate = async () => {
    created += 1;
    if (created === Math.floor(size / 2)) await first.kill("SIGKILL");
  };
  equal((await first.exited).signal, "SIGKILL", first.stderr);
  const atKill = created;
  ok(existsSync(checkpoint));
  const second = deployment.start(...args);
  equal((await second.exited).code, 0, second.stderr);
  ok(!existsSync(checkpoint));

  const keys = await scanKeys(deployment.target, "cc:{??}:s:");
  const subjects = await deployment.target
    .pipeline(keys.map((key) => ["hget", key, "subject_id"]))
    .exec();
  deepEqual(
    subjects?.map(([, subject]) => Number(subject)).sort((a, b) => a - b),
    [...ids.keys()],
  );
  equal((await scanKeys(deployment.target, "cc:{??}:t:")).length, 2 * size);
  const sample = [...ids.entries()].filter(([user]) => user % 100 === 0);
  for (const [user, foreignId] of sample) {
    const responses = await Promise.all(
      [0, 1].map(() => exchange(deployment.api, { tenantId: "acme", foreignId })),
    );
    const [token = "", ...more] = responses
      .map((response) => response.token)
      .filter((text) => text !== "");
    equal(more.length, 0);
    equal((await deployment.api.validate(token)).session?.subject, String(user));
  }
  return { atKill, records: keys.length, exchanged: sample.length, report: second.stdout };
}
