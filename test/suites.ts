// Assigns the test files to the suites that Vitest runs. docs/internals/testing.md describes them.

import { readdirSync } from "node:fs";

import { parseCLI } from "vitest/node";

// The lists below hold path prefixes.

/** The tests that need the transformed sources of `exposeInternals`. */
const MODELS = ["guarantee/model/"];

/** Tests of the main features that take seconds, or repeat other tests on Redis. */
const LENGTHY = [
  ...within(
    "store/redis/",
    "rpc fast-path reassertion witness forgotten batches history tls-login",
  ),
  ...within("store/redis/", "races held-records votes/tally subject-changes"),
  ...within("api/rpc/", "watch-resume propagation transfers stream- many-tenants unary"),
  ...within("api/sdk/", "stalls sdk-watch sdk-pause sdk-routing sdk-sync-stream sdk-write-streams"),
  ...within("api/", "sdk/client-metrics sdk/delegation edge/assertions edge/tls edge/large-bodies"),
  "api/sdk/ready-warning",
  ...within(
    "adapters/express-session/",
    "generated/ slow-old-store copies repeated-login demotion socket-activity unmoved device-logout",
  ),
  ...within(
    "adapters/",
    "express-session/moving express-session/role-at-login oidc/token-refresher web/own-writes web/stale",
  ),
  ...within("adapters/web/", "event-streams upgraded-sockets socket-io-closing fetch-closing"),
  ...within("adapters/rpc/", "traces uploads frameworks closing grpc-closing"),
  ...within("unit/client/", "cache/guarantee.property transport/validations.property"),
  ...["unit/server/revocations/log/revocation-hub", "store/contract/sequences", "kit/deployment/"],
];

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
  ...within("store/redis/", "lost-subject-update startup-line tls-expiry enterprise/ uploads"),
  ...["store/redis/signed-sessions", "store/redis/look-back", "guarantee/leaks/heap"],
  ...within("store/redis/votes/", "failover voter"),
  ...within("api/rpc/", "oversized-configuration certificate heap flood server-name http-health"),
  ...within("api/rpc/", "otlp-start changed-grpc limits health archive error-canary environment"),
  ...within("api/rpc/", "admin callers backpressure watch-backpressure privacy provider-logout"),
  ...within("api/rpc/", "connection-failure connection-age analytics delegation key-file-reload"),
  ...within("api/", "cli/ console/ sdk/commonjs sdk/sdk-context edge/configuration edge/health"),
  ...within("api/sdk/", "sdk-subset"),
  ...within("adapters/", "web/tabs oidc/refresh-processes oidc/provider-logout rpc/recipes"),
  ...within("adapters/oidc/", "manual refused-renewals key-server-outage"),
  ...within("unit/", "bench/report client/unexpected-input"),
  ...within("unit/server/", "overload/limits/rate-limits rpc/validation/rules-of"),
  ...within("unit/server/configuration/", "yaml-input live-file"),
  ...within("repo/", "readme guide snippets documents interrupted-run"),
  ...["guarantee/fault/", "guarantee/fleet/", "kit/redis/", ...MODELS, ...LENGTHY],
];

/** Tests that wait for Redis failovers and frozen processes. */
const TOPOLOGIES = ["store/redis/topologies/"];

/** Tests that need more than Node and Redis: apt, Chromium, Python, Go, proxies, Helm, git. */
const EXTERNAL = ["compat/", "external/"];

/**
 * The files of `SLOW` and of compat/ that `.ci/run` leaves to `.ci/run integration`, because each
 * uses about ten CPU seconds or more. The models, most failovers and the releases' Redis data stay in
 * `.ci/run` whatever they use. So do the tests of each mutant that can let a revoked session be
 * accepted, as repo/mutants.test.ts checks.
 */
const HEAVY = [
  ...within("store/redis/", "rpc operator express-session small-redis memory-pressure.redis leaks"),
  ...within("store/redis/", "large-index large-subject malformed import pasted"),
  ...within("store/redis/", "certificate-renewal provider-logout doctor init-acl"),
  ...within("store/redis/", "single-node store-state memory-pressure-order"),
  ...within("store/redis/enterprise/", "contract failover"),
  ...within("store/redis/topologies/", "switch-over host-disks"),
  ...within("guarantee/fault/", "lost-redis killed-watcher login-marker full-pipe subset"),
  ...within("guarantee/", "fault/profile-refresh fault/hostile-authority fleet/ leaks/heap"),
  ...within("api/", "rpc/flood rpc/heap rpc/limits rpc/health rpc/changed-grpc sdk/commonjs"),
  ...within("api/cli/", "certificates demo init operator"),
  ...within("adapters/", "web/tabs oidc/refresh-processes oidc/manual rpc/recipes"),
  "adapters/express-session/generated/",
  ...within("unit/", "client/unexpected-input bench/report"),
  ...within("repo/", "readme guide interrupted-run"),
  "kit/redis/acquire",
  ...within("compat/", "eviction idle-eviction failback enterprise journal voter-files history"),
  ...within("compat/", "large-sessions routine-trails guide"),
];

/**
 * The files that run longest, in the order in which they start. Vitest starts large files first, so
 * these could run alone at the end.
 */
const FIRST = [
  // The two files of voters use much CPU and allow no request to fail, so they start apart.
  "store/redis/topologies/vote-rollout",
  ...within("compat/", "idle-eviction eviction stored-data programs journal failback votes"),
  "store/redis/topologies/voters",
  ...TOPOLOGIES,
  ...within("store/redis/", "sentinel-majority votes/ rpc operator express-session lifecycle"),
  ...within("store/redis/", "subject-changes lost-subject-update"),
  ...within("guarantee/", "fault/lost-redis fault/full-pipe fleet/"),
  ...within(
    "store/",
    "contract/ redis/memory-pressure redis/small-redis redis/certificate-renewal",
  ),
  ...["repo/guide", "api/cli/demo", "api/sdk/stalls", "unit/client/cache/guarantee.property"],
  ...within("adapters/", "express-session/generated/ oidc/refresh-processes web/tabs"),
];

/** Selects the files of each suite. scripts/launch/suites.mjs passes its name as Vitest's mode. */
const SUITES: Readonly<Record<string, (path: string) => boolean>> = {
  quick: under(
    ...["unit/", "guarantee/protocol/", ...MODELS],
    ...within("repo/", "constants documents layout links manifests mutants"),
  ),
  main: (path) => isIn(LENGTHY, path) || !isIn([...EXTERNAL, ...SLOW, ...TOPOLOGIES], path),
  slow: under(...SLOW),
  gate: (path) => isIn([...SLOW, ...TOPOLOGIES, "compat/"], path) && !isIn(HEAVY, path),
  heavy: under(...HEAVY),
  bare: under("external/bare/"),
  example: under("external/examples/"),
  foreign: under("external/foreign/"),
  http2: under("external/http2/"),
  proxies: under("external/proxies/"),
  deploy: under("external/deploy/"),
  versions: under("compat/"),
  topologies: under(...TOPOLOGIES),
  stores: under("store/contract/sequences"),
  servers: under("store/"),
  model: under(...MODELS),
  parsers: under("guarantee/parsers/"),
};

function within(directory: string, names: string): string[] {
  return names.split(" ").map((name) => directory + name);
}

/** The test files of a suite, or of `npm test`, by their paths from this directory. */
export function testFiles(mode: string): string[] {
  const all = readdirSync(import.meta.dirname, { recursive: true, encoding: "utf8" }).filter(
    (path) => path.endsWith(".test.ts"),
  );
  const isIncluded = SUITES[mode];
  if (isIncluded !== undefined) return all.filter(isIncluded);

  // `npm test` leaves out the slow suites, unless its arguments select tests.
  const { filter, options } = parseCLI(["vitest", ...process.argv.slice(2)], {
    allowUnknownOptions: true,
  });
  const selects = filter.length > 0 || options.testNamePattern !== undefined;
  const leftOut = selects ? EXTERNAL : [...EXTERNAL, ...SLOW, ...TOPOLOGIES];
  return all.filter((path) => !isIn(leftOut, path));
}

export function isModel(path: string): boolean {
  return isIn(MODELS, path);
}

/** Files with a lower rank start earlier. The models are first, because they have their own workers. */
export function rankOf(path: string): number {
  const index = [...MODELS, ...FIRST].findIndex((prefix) => path.startsWith(prefix));
  return index < 0 ? MODELS.length + FIRST.length : index;
}

function under(...prefixes: readonly string[]): (path: string) => boolean {
  return (path) => isIn(prefixes, path);
}

function isIn(prefixes: readonly string[], path: string): boolean {
  return prefixes.some((prefix) => path.startsWith(prefix));
}
