import type { Selection } from "../global-setup.ts";
import { acquireRedis, TestRedisMissing } from "./acquire.ts";

declare module "vitest" {
  /** The values that `inject()` gives to the tests. */
  interface ProvidedContext {
    /** The Redis that all tests of this run share. Use a fresh key prefix, and never flush it. */
    redisUrl: string;
  }
}

interface RootProject extends Selection {
  provide(key: "redisUrl", value: string): void;
}

/** The test files that may `inject("redisUrl")`. */
const USES_REDIS =
  /\/test\/(store|adapters\/express-session|guarantee\/fault|external\/foreign)\/|\/parsers\/redis-/;

/** Starts the shared Redis if a selected test file needs it, and returns its teardown. */
export async function setup(project: RootProject): Promise<(() => Promise<void>) | undefined> {
  if (!project.vitest.state.getPaths().some((path) => USES_REDIS.test(path))) return undefined;
  try {
    const redis = await acquireRedis();
    project.provide("redisUrl", redis.url);
    return () => redis.release();
  } catch (error) {
    if (!(error instanceof TestRedisMissing)) throw error;
    // Vitest would print a thrown error twice, with a stack, below "no test files found".
    process.stderr.write(`\n${error.message}\n`);
    process.exit(1);
  }
}
