import { readdirSync } from "node:fs";
import { availableParallelism } from "node:os";
import { dirname } from "node:path";

import { defineConfig, type TestProjectInlineConfiguration } from "vitest/config";
import { parseCLI } from "vitest/node";

// Rejects an invalid seed before anything else is printed.
import "./kit/random/seed.js";
import { exposeInternals } from "./guarantee/model/expose-internals.js";

// The lists below hold path prefixes.

/** Tests that spend their time on child processes, failovers, real timeouts or volume. */
const SLOW = [
  ...within("store/redis/", "cluster sentinel deposed-primary store-state doctor preflight import"),
  ...within("store/redis/", "operator otlp encryption large- leaks malformed pasted privacy init"),
  ...within("store/redis/", "express-session certificate-renewal single-node"),
  ...within("api/rpc/", "oversized-configuration certificate heap flood server-name http-health"),
  ...within("api/rpc/", "otlp-start changed-grpc"),
  ...["api/cli/", "api/console/", "api/sdk/commonjs", "adapters/web/tabs", "guarantee/fault/"],
  ...["adapters/oidc/refresh-processes", "repo/readme"],
];

/** Tests that wait for Redis failovers and frozen processes, which is too slow for CI. */
const TOPOLOGIES = ["store/redis/topologies/"];

/** Tests that need more than Node and Redis: apt, Chromium, Python, Go, proxies, Helm, git. */
const EXTERNAL = ["compat/", "external/"];

/** The files of each suite that Vitest runs. scripts/launch/suites.mjs passes its name as the mode. */
const MODES: Readonly<Record<string, readonly string[]>> = {
  quick: [
    ...["unit/", "guarantee/protocol/", "guarantee/model/"],
    ...within("repo/", "constants documents layout links manifests"),
  ],
  slow: SLOW,
  bare: ["external/bare/"],
  example: ["external/examples/"],
  foreign: ["external/foreign/"],
  proxies: ["external/proxies/"],
  deploy: ["external/deploy/"],
  versions: ["compat/"],
  topologies: TOPOLOGIES,
  stores: ["store/contract/sequences"],
  model: ["guarantee/model/"],
};

/** Each subdirectory of these is a Vitest project, as is every other directory of test/. */
const GROUPS = ["adapters", "api", "external", "guarantee", "store"];

/** The tests of a project with this set-up may `inject("redisUrl")`. */
const REDIS = "kit/redis/global-setup.ts";

const GLOBAL_SETUP: Readonly<Record<string, string>> = {
  contract: REDIS,
  "express-session": REDIS,
  redis: REDIS,
  fault: REDIS,
  foreign: REDIS,
  deploy: "external/deploy/global-setup.ts",
  proxies: "external/proxies/global-setup.ts",
  compat: "compat/support/global-setup.ts",
};

function within(directory: string, names: string): string[] {
  return names.split(" ").map((name) => directory + name);
}

function testFiles(mode: string): string[] {
  const all = readdirSync(import.meta.dirname, { recursive: true, encoding: "utf8" }).filter(
    (path) => path.endsWith(".test.ts"),
  );
  const included = MODES[mode];
  if (included !== undefined) return all.filter((path) => isIn(included, path));

  // `npm test` leaves out the slow suites, unless its arguments select tests.
  const { filter, options } = parseCLI(["vitest", ...process.argv.slice(2)], {
    allowUnknownOptions: true,
  });
  const selects = filter.length > 0 || (options.project ?? options.testNamePattern) !== undefined;
  const leftOut = selects ? EXTERNAL : [...EXTERNAL, ...SLOW, ...TOPOLOGIES];
  return all.filter((path) => !isIn(leftOut, path));
}

function isIn(prefixes: readonly string[], path: string): boolean {
  return prefixes.some((prefix) => path.startsWith(prefix));
}

function projectOf(path: string): string {
  const [top = "", second = ""] = path.split("/");
  return GROUPS.includes(top) ? second : top;
}

function projects(mode: string): TestProjectInlineConfiguration[] {
  const files = testFiles(mode);
  return [...new Set(files.map(projectOf))].map((name) => ({
    root: import.meta.dirname,
    cacheDir: "../node_modules/.vite",
    // Workspaces resolve to each other's sources; the others are Vite's defaults but for "module",
    // which is for bundlers and names files that Node cannot load. Only `ssr` reaches modules that
    // run in Node: `resolve.conditions` does not.
    ssr: { resolve: { conditions: ["@coatcheck/source", "node", "development|production"] } },
    plugins: name === "model" ? [exposeInternals()] : [],
    test: {
      name,
      include: files.filter((path) => projectOf(path) === name),
      globalSetup: GLOBAL_SETUP[name] ?? [],
      setupFiles: ["kit/random/property-setup.ts"],
      provide: { isModelDeep: mode === "model", storeSteps: mode === "stores" ? 100_000 : 2_000 },
      // The files of a project share their modules, which saves loading them for each file. So a
      // test must leave modules and the process unchanged.
      isolate: false,
      // Far above what any test takes, so that a busy machine does not fail it.
      testTimeout: 120_000,
      hookTimeout: 120_000,
    },
  }));
}

export default defineConfig(({ mode }) => ({
  // Coverage can report a file that no test loads only if it is below the root.
  root: dirname(import.meta.dirname),
  test: {
    globalSetup: ["test/kit/global-setup.ts"],
    // The default leaves a core to Vitest itself, but most tests wait for processes of their own.
    maxWorkers: availableParallelism() + 1,
    projects: projects(mode),
    coverage: {
      include: ["{client,server}/src/**/*.ts"],
      reporter: ["text-summary", "html", "lcovonly"],
      reportOnFailure: true,
    },
  },
}));
