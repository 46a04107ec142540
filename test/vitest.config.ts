import { availableParallelism } from "node:os";

import { defineConfig, type TestProjectConfiguration } from "vitest/config";

import { openShipped } from "./model/parts/open-shipped.js";
import { RunTime } from "./support/run-time.js";

/**
 * One project per kind of test. The folder names it.
 *
 * The files of a project share their modules, which saves loading them for each. So no test
 * leaves a module or the process changed.
 */
function project(name: string, include: string[]): TestProjectConfiguration {
  return { extends: true, test: { name, include, isolate: false } };
}

/** A project whose tests may `inject("redisUrl")`. Only these make the run look for a Redis. */
function redisProject(
  name: string,
  include: string[],
  provide = { storeSteps: 2_000 },
): TestProjectConfiguration {
  const globalSetup = ["support/redis-global-setup.ts"];
  return { extends: true, test: { name, include, globalSetup, provide } };
}

/** The model, which looks into shipped objects. */
function modelProject(isModelDeep: boolean): TestProjectConfiguration {
  return {
    extends: true,
    plugins: [openShipped()],
    test: { name: "model", include: ["model/**/*.test.ts"], provide: { isModelDeep } },
  };
}

const PROJECTS = [
  project("unit", ["unit/**/*.test.ts"]),
  project("protocol", ["protocol/**/*.test.ts"]),
  modelProject(false),
  redisProject("contract", ["contract/**/*.test.ts"]),
  project("rpc", ["rpc/**/*.test.ts"]),
  project("edge", ["edge/**/*.test.ts"]),
  project("web", ["web/**/*.test.ts"]),
  redisProject("redis", ["redis/**/*.test.ts"]),
  redisProject("fault", ["fault/**/*.test.ts"]),
  project("tidy", ["*.test.ts"]),
];

/** The tests of a minute, without Redis and without the programs that documents show. */
const QUICK_PROJECTS = [
  project("unit", ["unit/**/*.test.ts"]),
  project("protocol", ["protocol/**/*.test.ts"]),
  modelProject(false),
  project("tidy", ["!(readme).test.ts"]),
];

/** The same sequences in both stores, at length. */
const STORES_PROJECTS = [
  redisProject("contract", ["contract/sequences.test.ts"], { storeSteps: 100_000 }),
];

/** Clients in other languages. They need Python and grpcurl, which `npm test` may not ask for. */
const FOREIGN_PROJECTS = [redisProject("foreign", ["foreign/**/*.test.ts"])];

/** The edge behind real proxies, which are installed first. */
const PROXIES_PROJECT: TestProjectConfiguration = {
  extends: true,
  test: {
    name: "proxies",
    include: ["proxies/**/*.test.ts"],
    globalSetup: ["proxies/global-setup.ts"],
  },
};

/** The projects of the runs that have a mode. */
const PROJECTS_OF: Readonly<Record<string, TestProjectConfiguration[]>> = {
  quick: QUICK_PROJECTS,
  // It needs Chromium, which `npm test` may not ask for.
  example: [project("example", ["examples/**/*.test.ts"])],
  foreign: FOREIGN_PROJECTS,
  proxies: [PROXIES_PROJECT],
  stores: STORES_PROJECTS,
  model: [modelProject(true)],
};

export default defineConfig(({ mode }) => ({
  root: import.meta.dirname,
  cacheDir: "../node_modules/.vite",
  // Workspaces resolve to each other's sources; the others are Vite's defaults but for "module",
  // which is for bundlers and names files that Node cannot load. Only `ssr` reaches modules that
  // run in Node: `resolve.conditions` does not.
  ssr: {
    resolve: { conditions: ["@coatcheck/source", "node", "development|production"] },
  },
  // Far above what any test takes: on a busy machine a test may be slow, but not red for it.
  test: {
    testTimeout: 120_000,
    hookTimeout: 120_000,
    // The default leaves a core to Vitest itself, but most tests wait for processes of their own.
    maxWorkers: availableParallelism() + 1,
    reporters: ["default", new RunTime(PROJECTS.length)],
    projects: PROJECTS_OF[mode] ?? PROJECTS,
  },
}));
