import { readdirSync, readFileSync } from "node:fs";
import { availableParallelism } from "node:os";
import { dirname, join, relative } from "node:path";

import { defineConfig, type TestProjectInlineConfiguration } from "vitest/config";
import { BaseSequencer, parseCLI, type TestSpecification } from "vitest/node";

// These reject an invalid seed or scale before anything else is printed.
import "./kit/random/scale.js";
import "./kit/random/seed.js";
import { FLEET_SELECTION } from "./compat/support/fleets.js";
import { exposeInternals } from "./guarantee/model/expose-internals.js";

// The lists below hold path prefixes.

/** The tests that need the transformed sources of `exposeInternals`. */
const MODELS = ["guarantee/model/"];

/** Tests that spend their time on child processes, failovers, real timeouts or volume. */
const SLOW = [
  ...within("store/redis/", "cluster sentinel deposed-primary store-state doctor preflight import"),
  ...within("store/redis/", "operator otlp encryption large- leaks malformed pasted privacy init"),
  ...within("store/redis/", "express-session certificate-renewal single-node provider-logout"),
  ...within("store/redis/", "rights limits restore lost-imports credentials readiness database"),
  ...within("store/redis/", "connection-pair connect-redis replica-proofs audit-age journal"),
  ...within("store/redis/", "settling replication find-sessions ageing outage legacy-audit clock"),
  ...within(
    "store/redis/",
    "backup migration expiry-feed metrics analytics sparing memory-pressure small-redis late-writes",
  ),
  ...within("store/redis/", "lost-subject-update"),
  ...within("store/redis/votes/", "failover voter"),
  ...within("api/rpc/", "oversized-configuration certificate heap flood server-name http-health"),
  ...within("api/rpc/", "otlp-start changed-grpc limits health archive error-canary environment"),
  ...within("api/rpc/", "admin callers backpressure watch-backpressure privacy provider-logout"),
  ...within("api/rpc/", "connection-failure connection-age analytics delegation"),
  ...within("api/", "cli/ console/ sdk/commonjs sdk/sdk-context edge/configuration edge/health"),
  ...within("api/sdk/", "sdk-subset"),
  ...within("adapters/", "web/tabs oidc/refresh-processes oidc/provider-logout rpc/recipes"),
  ...within("adapters/oidc/", "manual refused-renewals"),
  ...within("unit/", "bench/report client/unexpected-input"),
  ...within("unit/server/", "overload/limits/rate-limits rpc/validation/rules-of"),
  ...within("unit/server/configuration/", "yaml-input live-file"),
  ...within("repo/", "readme guide snippets documents interrupted-run"),
  ...["guarantee/fault/", "guarantee/fleet/", "kit/redis/", ...MODELS],
];

/** Tests that wait for Redis failovers and frozen processes. */
const TOPOLOGIES = ["store/redis/topologies/"];

/** Tests that need more than Node and Redis: apt, Chromium, Python, Go, proxies, Helm, git. */
const EXTERNAL = ["compat/", "external/"];

/** Files whose only mixed fleet is of a release between the oldest and the newest. */
const MIDDLE_FLEETS = within("compat/", "attributes express-session idle-labels sdk-session-data");

/** Short files with long tests. Vitest starts large files first, so these would run alone at the end. */
const FIRST = [
  ...["store/contract/", "store/redis/rpc", "store/redis/operator", "api/cli/demo"],
  ...["unit/client/cache/guarantee.property", "adapters/express-session/generated/"],
  ...["store/redis/certificate-renewal", "adapters/oidc/refresh-processes", "adapters/web/tabs"],
  ...["compat/stored-data", "compat/consumers"],
];

/** The files of each suite that Vitest runs. scripts/launch/suites.mjs passes its name as the mode. */
const MODES: Readonly<Record<string, readonly string[]>> = {
  quick: [
    ...["unit/", "guarantee/protocol/", ...MODELS],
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
  servers: ["store/"],
  model: MODELS,
};

/** The set-up that a suite needs before its tests. */
const MODE_SETUP: Readonly<Record<string, string>> = {
  deploy: "external/deploy/global-setup.ts",
  proxies: "external/proxies/global-setup.ts",
  versions: "compat/support/global-setup.ts",
};

function within(directory: string, names: string): string[] {
  return names.split(" ").map((name) => directory + name);
}

function testFiles(mode: string): string[] {
  const all = readdirSync(import.meta.dirname, { recursive: true, encoding: "utf8" }).filter(
    (path) => path.endsWith(".test.ts"),
  );
  const included = MODES[mode];
  if (included !== undefined) return all.filter((path) => isIn(included, path) && isSelected(path));

  // `npm test` leaves out the slow suites, unless its arguments select tests.
  const { filter, options } = parseCLI(["vitest", ...process.argv.slice(2)], {
    allowUnknownOptions: true,
  });
  const selects = filter.length > 0 || options.testNamePattern !== undefined;
  const leftOut = selects ? EXTERNAL : [...EXTERNAL, ...SLOW, ...TOPOLOGIES];
  return all.filter((path) => !isIn(leftOut, path));
}

/** Applies COATCHECK_TEST_FLEETS. A file that imports fleets.ts selects its own tests. */
function isSelected(path: string): boolean {
  if (FLEET_SELECTION === undefined || !path.startsWith("compat/")) return true;
  if (readFileSync(join(import.meta.dirname, path), "utf8").includes("/fleets.js")) return true;
  return FLEET_SELECTION === (isIn(MIDDLE_FLEETS, path) ? "middle" : "ends");
}

function isIn(prefixes: readonly string[], path: string): boolean {
  return prefixes.some((prefix) => path.startsWith(prefix));
}

class LongFirstSequencer extends BaseSequencer {
  override async sort(files: TestSpecification[]): Promise<TestSpecification[]> {
    // The order of the projects stays, because a worker is reused only within a project.
    function rank({ project, moduleId }: TestSpecification): number {
      if (project.name === "models") return 0;
      return isIn(FIRST, relative(import.meta.dirname, moduleId)) ? 1 : 2;
    }
    return (await super.sort(files)).sort((a, b) => rank(a) - rank(b));
  }
}

/** Each project transforms and loads every module again, so only the models have their own. */
function projects(mode: string): TestProjectInlineConfiguration[] {
  const files = testFiles(mode);
  return ["models", "tests"].map((name) => ({
    root: import.meta.dirname,
    cacheDir: "../node_modules/.vite",
    // Workspaces resolve to each other's sources; the others are Vite's defaults but for "module",
    // which is for bundlers and names files that Node cannot load. Only `ssr` reaches modules that
    // run in Node: `resolve.conditions` does not.
    ssr: { resolve: { conditions: ["@coatcheck/source", "node", "development|production"] } },
    plugins: name === "models" ? [exposeInternals()] : [],
    test: {
      name,
      include: files.filter((path) => isIn(MODELS, path) === (name === "models")),
      globalSetup: (name === "tests" ? MODE_SETUP[mode] : undefined) ?? [],
      setupFiles: ["kit/random/property-setup.ts", "kit/process/worker-setup.ts"],
      provide: { isModelDeep: mode === "model" },
      env: {
        // Otherwise each temporary build of the command line would leave files in the home directory.
        NODE_DISABLE_COMPILE_CACHE: "1",
        ...(mode === "stores" && { COATCHECK_TEST_STEPS: "100000" }),
      },
      // A larger young generation means fewer garbage collections.
      execArgv: ["--max-semi-space-size=64"],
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
    globalSetup: ["test/kit/global-setup.ts", "test/kit/redis/global-setup.ts"],
    // A line for each finished file. The default prints nothing until the end in some environments.
    reporters: ["default"],
    // The default leaves a core to Vitest itself, but most tests wait for processes of their own.
    maxWorkers: availableParallelism() + 1,
    sequence: { sequencer: LongFirstSequencer },
    projects: projects(mode),
    coverage: {
      include: ["{client,server}/src/**/*.ts"],
      reporter: ["text-summary", "html", "lcovonly"],
      reportOnFailure: true,
    },
  },
}));
