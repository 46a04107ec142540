import { acquireRedis, TestRedisMissing, type AcquiredRedis } from "./acquire.js";

declare module "vitest" {
  /** The values that `inject()` gives to the tests of the projects that use Redis. */
  interface ProvidedContext {
    /** The Redis that all tests of this run share. Use a fresh key prefix, and never flush it. */
    redisUrl: string;
    /** The number of random steps that both stores take. */
    storeSteps: number;
  }
}

interface ProvidingProject {
  provide(key: "redisUrl", value: string): void;
}

interface SharedRedis {
  users: number;
  readonly redis: Promise<AcquiredRedis>;
}

// Each project loads this module separately, but all of them share one Redis.
const holder = globalThis as { coatcheckTestRedis?: SharedRedis | undefined };

/** Runs once in each project that uses Redis, before its tests. */
export async function setup(project: ProvidingProject): Promise<void> {
  const shared = (holder.coatcheckTestRedis ??= { users: 0, redis: acquireRedis() });
  shared.users += 1;
  try {
    project.provide("redisUrl", (await shared.redis).url);
  } catch (error) {
    if (!(error instanceof TestRedisMissing)) throw error;
    // Vitest would print a thrown error twice, with a stack, below "no test files found".
    process.stderr.write(`\n${error.message}\n`);
    process.exit(1);
  }
}

/** Runs once in each project that uses Redis, after its tests. */
export async function teardown(): Promise<void> {
  const shared = holder.coatcheckTestRedis;
  if (shared === undefined) return;
  shared.users -= 1;
  if (shared.users > 0) return;
  holder.coatcheckTestRedis = undefined;
  await (await shared.redis).release();
}
