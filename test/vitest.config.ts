import { readdirSync } from "node:fs";
import { availableParallelism } from "node:os";
import { dirname } from "node:path";

import { defineConfig, type TestProjectInlineConfiguration } from "vitest/config";
import { parseCLI } from "vitest/node";

// Rejects an invalid seed before anything else is printed.
import "../fixtures/seed.js";
import { openShipped } from "./model/parts/open-shipped.js";

// Each folder of test/ is a project of the same name; the files at the top are the project "tidy".
// The lists below hold path prefixes.

/** Suites that spend their time on child processes, failovers, real timeouts or volume. */
const SLOW = [
  "console/",
  "fault/",
  ...["redis/cluster", "redis/sentinel", "redis/deposed-primary", "redis/store-state"],
  ...["redis/doctor", "redis/preflight", "redis/import", "redis/operator", "redis/otlp"],
  ...["redis/encryption", "redis/large-index", "redis/leaks", "redis/malformed", "redis/pasted"],
  "rpc/oversized-configuration",
  ...["rpc/certificates", "rpc/commonjs", "rpc/demo", "rpc/heap", "rpc/main", "rpc/operator"],
  ...["rpc/flood", "rpc/probe", "rpc/production", "rpc/server-name", "web/tabs", "readme"],
  ...["redis/express-session", "redis/privacy"],
  ...["redis/init", "rpc/init", "rpc/http-health"],
  ...["redis/certificate-renewal", "rpc/certificate-renewal"],
  ...["redis/single-node", "redis/large-subject", "rpc/otlp-start", "rpc/changed-grpc"],
];

/** Suites that wait for Redis failovers and frozen processes, which is too slow for CI. */
const TOPOLOGIES = ["redis/topologies/"];

/** Suites that need more than Node and Redis: apt, Chromium, Python, Go, proxies, Helm, git. */
const EXTERNAL = ["bare/", "deploy/", "examples/", "foreign/", "proxies/", "versions/"];

/** The files of `npm run test:<mode>`. */
const MODES: Readonly<Record<string, readonly string[]>> = {
  quick: ["unit/", "protocol/", "model/", "constants", "documents", "layout", "links", "manifests"],
  slow: SLOW,
  bare: ["bare/"],
  example: ["examples/"],
  foreign: ["foreign/"],
  proxies: ["proxies/"],
  deploy: ["deploy/"],
  versions: ["versions/"],
  topologies: TOPOLOGIES,
  stores: ["contract/sequences"],
  model: ["model/"],
};

/** The tests of a project with this set-up may `inject("redisUrl")`. */
const REDIS = "support/redis-global-setup.ts";

const GLOBAL_SETUP: Readonly<Record<string, string>> = {
  contract: REDIS,
  "express-session": REDIS,
  redis: REDIS,
  fault: REDIS,
  foreign: REDIS,
  deploy: "deploy/global-setup.ts",
  proxies: "proxies/global-setup.ts",
  versions: "versions/support/global-setup.ts",
};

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
  return path.includes("/") ? path.slice(0, path.indexOf("/")) : "tidy";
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
    plugins: name === "model" ? [openShipped()] : [],
    test: {
      name,
      include: files.filter((path) => projectOf(path) === name),
      globalSetup: GLOBAL_SETUP[name] ?? [],
      setupFiles: ["support/property-setup.ts"],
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
    globalSetup: ["test/support/global-setup.ts"],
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
