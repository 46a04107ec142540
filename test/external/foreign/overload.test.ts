// P-121 with grpc-go, on this Node and on the image's: overload delays or refuses calls, and loses none.

import { execFile } from "node:child_process";
import { writeFileSync } from "node:fs";
import { join } from "node:path";
import { promisify } from "node:util";

import { SessionServiceService, ValidateSessionRequest } from "@coatcheck/proto";
import { beforeAll, describe, expect, it } from "vitest";

import { deployment } from "../../kit/deployment/vitest.ts";
import { type Child, ROOT, startProcess } from "../../kit/process/child.ts";
import { compiledEntry, compileTree, createTemporaryFolder } from "../../kit/process/compile.ts";
import { freePort } from "../../kit/process/free-port.ts";
import { installOnce, run } from "../../kit/reverse-proxies/programs.ts";

/** Enough to download and compile gRPC on a slow machine. */
const BUILD_MS = 600_000;
const TEST_MS = 300_000;
/** Other versions can be given, separated by spaces. */
const NODE_VERSIONS = process.env["COATCHECK_TEST_NODES"]?.match(/\S+/g) ?? [];

/** A call that was served, or refused before any work on it. */
const SERVED_OR_REFUSED = /^OK: |^ResourceExhausted: |^Unavailable: .*REFUSED_STREAM$/;

const { validateSession } = SessionServiceService;
const folder = createTemporaryFolder("overload");
const build = process.env["COATCHECK_TEST_BUILD"] ?? compileTree();
const client = join(folder, "bursts");

interface Server {
  readonly child: Child;
  readonly address: string;
  readonly method: string;
  readonly request: string;
}

beforeAll(async () => {
  const args = ["build", "-o", client, `${ROOT}test/external/foreign/bursts.go`];
  await promisify(execFile)("go", args, { cwd: `${ROOT}examples/go` });
}, BUILD_MS);

// Installed during collection, so that a slow download does not time a test out.
describe.each([
  { version: process.versions.node, node: process.execPath },
  ...NODE_VERSIONS.map((version) => ({ version, node: installNode(version) })),
])("on Node $version", { timeout: TEST_MS }, ({ node }) => {
  it.each([
    { clients: 6, burst: 250, limit: 256 },
    // One reduction of this limit could refuse as many streams as many reductions of the default.
    { clients: 2, burst: 2000, limit: 2048 },
  ])("$clients clients keep their connections through bursts of $burst", async (load) => {
    const flags = [`-clients=${load.clients}`, `-burst=${load.burst}`, "-rounds=2", "-pause=300ms"];

    const { dials, results } = await sendBursts(await startAuthority(node, load.limit), flags);

    expect(lostCalls(results)).toEqual([]);
    expect(results["OK: "]).toBeGreaterThan(0);
    expect(dials).toBe(load.clients);
  });

  it.each([
    { name: "the authority", start: () => startAuthority(node, 256), burst: 120, expiring: 12 },
    { name: "the edge", start: () => startEdge(node), burst: 500, expiring: 4 },
  ])("$name loses no call when many others expire", async ({ start, burst, expiring }) => {
    const flags = ["-clients=1", `-burst=${burst}`, `-expiring=${expiring}`];

    const { results } = await sendBursts(await start(), flags);

    expect(lostCalls(results)).toEqual([]);
    expect(results["OK: "]).toBeGreaterThan(0);
  });
});

function installNode(version: string): string {
  const prefix = installOnce(`node-${version}`, (path) => {
    const binary = `node@npm:node-${process.platform}-${process.arch}@${version}`;
    run("npm", ["install", "--prefix", path, "--silent", "--ignore-scripts", binary]);
  });
  return join(prefix, "node_modules/node/bin/node");
}

async function startAuthority(node: string, streams: number): Promise<Server> {
  const address = `127.0.0.1:${await freePort()}`;
  const path = join(folder, "coatcheck.yaml");
  const limits = { streams_per_connection_max: streams, event_loop_delay_max: "0s" };
  writeFileSync(path, JSON.stringify({ limits }));
  const env = { COATCHECK_LISTEN: address, COATCHECK_CONFIG: path };
  const child = startProcess(node, [compiledEntry(build, "server/src/main.ts")], { env });
  const request = ValidateSessionRequest.create({ tenantId: "acme", token: "unknown" });
  return await whenListening({
    child,
    address,
    method: validateSession.path,
    request: validateSession.requestSerialize(request).toString(),
  });
}

/** Starts an edge that needs no authority, because the requests have no session. */
async function startEdge(node: string): Promise<Server> {
  const address = `127.0.0.1:${await freePort()}`;
  const child = startProcess(node, [
    ...[compiledEntry(build, "server/src/cli/coatcheck.ts"), "edge", "server/edge/edge.yaml"],
    ...[`--target=127.0.0.1:${await freePort()}`, "--http=0", `--grpc=${address}`],
  ]);
  const method = "/envoy.service.auth.v3.Authorization/Check";
  return await whenListening({ child, address, method, request: "" });
}

async function whenListening(server: Server): Promise<Server> {
  deployment.adopt(server.child);
  await server.child.waitForLine(new RegExp(server.address));
  return server;
}

async function sendBursts(
  { child, address, method, request }: Server,
  flags: readonly string[],
): Promise<{ dials: number; results: Record<string, number> }> {
  const args = [`-address=${address}`, `-pid=${child.pid}`, `-method=${method}`, ...flags];
  const program = startProcess(client, args, { input: request });
  await program.exited;
  expect(program.stderr).toBe("");
  return JSON.parse(program.stdout) as Awaited<ReturnType<typeof sendBursts>>;
}

function lostCalls(results: Record<string, number>): [string, number][] {
  return Object.entries(results).filter(([result]) => !SERVED_OR_REFUSED.test(result));
}
