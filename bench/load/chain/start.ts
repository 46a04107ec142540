import assert from "node:assert/strict";
import { generateKeyPairSync, randomBytes } from "node:crypto";
import { appendFileSync, readFileSync, writeFileSync } from "node:fs";
import { parseEnv } from "node:util";

import { freePort } from "../../../test/kit/process/free-port.ts";
import { TestCa } from "../../../test/kit/tls/certificates.ts";
import type { Bench } from "../../runner/scenario.ts";
import {
  APPEND_ONLY,
  type BenchRedis,
  cleanEnvironment,
  profileFlags,
  startRedis,
} from "../../runner/servers.ts";
import type { ChainHop } from "../processes/chain-hop.ts";
import { type Remote, startRemote } from "../remote.ts";
import { hasDefaultTimeouts, type Setup, startSetup } from "../setup.ts";
import { type Callee, connectTo } from "./contract.ts";
import type { RoundTrips, Variant } from "./guards.ts";
import { authorityProbe, type Network, pingRedis } from "./network.ts";

/** The setting that makes an authority issue signed sessions, as `init` writes it. */
export const SIGNED_SESSIONS = /^ {2}signed_sessions: true\n/m;

export const GATEWAYS = [1, 12];

interface Layout {
  /** The number of replicas of each of the two services. Those of one service share a process. */
  readonly replicas: number;
  /** Carries the connections to Redis and to the authority. */
  readonly network?: Network | undefined;
  /** If true, an authority serves the metrics that `countExchanges` reads. */
  readonly hasMetrics?: boolean;
}

/** The processes of one variant. */
export interface Chain {
  readonly variant: Variant;
  /** The number of replicas of each service. */
  readonly replicas: number;
  /** The gateways' ports. */
  readonly ports: readonly number[];
  /** The processes of the gateways and the services. */
  readonly pids: readonly number[];
  /** The authority, if the variant has one. */
  readonly setup: Setup | undefined;
  /** The store of the sessions, if the variant has one. */
  readonly redis: BenchRedis | undefined;
  /** Calls `orders` or `billing` without a gateway. */
  readonly services: readonly Callee[];
  /** Starts another gateway in the process of the first. */
  addGateway(): Promise<void>;
  /** Replaces the processes of both services, as a deployment does. The gateways keep running. */
  replaceServices(): Promise<void>;
  /** Returns the totals of each gateway and each replica. */
  roundTrips(): Promise<Record<"gateways" | "services", RoundTrips[]>>;
}

/** A process that runs gateways, or replicas of one service. */
interface Hop extends Remote<ChainHop> {
  /** Starts a server, and returns its port. */
  listen(nextPorts: readonly number[]): Promise<number>;
}

/** Returns the numbers of gateways that `--gateways` selects. */
export function gatewayCounts({ options }: Bench): number[] {
  const sizes = GATEWAYS.filter((size) => size === Number(options["gateways"] ?? size));
  assert(sizes.length > 0, `--gateways must be ${GATEWAYS.join(" or ")}`);
  return sizes;
}

export function nameOfGateways(gateways: number): string {
  return gateways === 1 ? "1 gateway" : `${gateways} gateways`;
}

/** Starts a chain with one gateway for each variant. No two variants share a store or an authority. */
export async function startChains(
  bench: Bench,
  variants: readonly Variant[],
  layout: Layout,
): Promise<Chain[]> {
  async function edit(directory: string): Promise<void> {
    addServices(directory);
    await addVariables(`${directory}/authority-1.env`, layout);
  }
  async function editWithoutSigning(directory: string): Promise<void> {
    await edit(directory);
    const path = `${directory}/coatcheck.yaml`;
    writeFileSync(path, readFileSync(path, "utf8").replace(SIGNED_SESSIONS, ""));
  }
  const main = await startSetup(bench, { edit });
  const chains: Chain[] = [];
  for (const variant of variants) {
    const setup =
      variant === "unsigned"
        ? await startSetup(bench, { name: "unsigned-server", edit: editWithoutSigning })
        : main;
    chains.push(await startChain(bench, variant, { setup, ...layout }));
  }
  return chains;
}

/** Adds the caller `billing` to the files of `init`, and a server certificate for the services. */
function addServices(directory: string): void {
  // A second trusted CA issues them, because the manual's recipe needs openssl.
  const ca = new TestCa();
  appendFileSync(`${directory}/certificates/ca.pem`, ca.cert);
  for (const name of ["billing", "services"]) {
    const { cert, key } = ca.issue({ names: `DNS:${name}.coatcheck.test` });
    writeFileSync(`${directory}/certificates/${name}.pem`, cert);
    writeFileSync(`${directory}/secrets/${name}.key`, key, { mode: 0o600 });
  }
  ca.remove();
  const path = `${directory}/coatcheck.yaml`;
  const config = readFileSync(path, "utf8");
  const caller =
    "{ name: billing, roles: [validator], tenants: [acme], dns_names: [billing.coatcheck.test] }";
  if (!config.includes("name: billing"))
    writeFileSync(path, config.replace(/^callers:\n/m, `$&  - ${caller}\n`));
}

/** Appends to the authority's variables. The last line with a name sets its value. */
async function addVariables(path: string, { network, hasMetrics }: Layout): Promise<void> {
  if (hasMetrics === true)
    appendFileSync(path, `COATCHECK_METRICS_LISTEN=127.0.0.1:${await freePort()}\n`);
  if (network === undefined) return;
  const direct = parseEnv(readFileSync(path, "utf8"))["COATCHECK_REDIS_URL"] ?? assert.fail();
  const url = await network.route("authority to Redis", direct, pingRedis);
  appendFileSync(path, `COATCHECK_REDIS_URL=${url}\n`);
}

/** A variant without an authority uses only the certificates of `setup`. */
async function startChain(
  bench: Bench,
  variant: Variant,
  { setup, replicas, network }: Layout & { readonly setup: Setup },
): Promise<Chain> {
  const hasAuthority = variant === "coatcheck" || variant === "unsigned";
  const ownRedis = variant === "redis" ? await startRedis(bench, APPEND_ONLY) : undefined;
  const { directory } = setup;
  let target = setup.caller("login")["COATCHECK_TARGET"] ?? assert.fail();
  let redisUrl = ownRedis?.url ?? "";
  if (network && hasAuthority)
    target = await network.route("SDK to authority", target, authorityProbe(directory));
  if (network && ownRedis) redisUrl = await network.route("hop to Redis", redisUrl, pingRedis);
  const startHop = hopStarter(bench, variant, { directory, target, redisUrl });
  const hops: Hop[] = [];
  async function startService(name: string, nextPorts: readonly number[]): Promise<number[]> {
    const hop = await startHop(name);
    hops.push(hop);
    const own: number[] = [];
    while (own.length < replicas) own.push(await hop.listen(nextPorts));
    return own;
  }
  async function startServices(): Promise<{ orders: number[]; callees: Callee[] }> {
    const billing = await startService("billing", []);
    const orders = await startService("orders", billing);
    return { orders, callees: [orders, billing].map((each) => connectTo(directory, each)) };
  }
  let services = await startServices();
  const gateway = await startHop("login");
  const ports = [await gateway.listen(services.orders)];
  return {
    variant,
    replicas,
    ports,
    get pids() {
      return [...hops, gateway].map(({ child }) => child.pid);
    },
    setup: hasAuthority ? setup : undefined,
    redis: hasAuthority ? setup.redis : ownRedis,
    get services() {
      return services.callees;
    },
    async addGateway() {
      ports.push(await gateway.listen(services.orders));
    },
    async replaceServices() {
      for (const { child } of hops.splice(0)) await child.kill();
      services = await startServices();
      await gateway.call("reconnect", directory, services.orders);
    },
    roundTrips: async () => ({
      gateways: await gateway.call("roundTrips"),
      services: (await Promise.all(hops.map((hop) => hop.call("roundTrips")))).flat(),
    }),
  };
}

/** Returns a function that starts a process for the caller `name`. The gateway is `login`. */
function hopStarter(
  bench: Bench,
  variant: Variant,
  { directory, target, redisUrl }: Readonly<Record<"directory" | "target" | "redisUrl", string>>,
): (name: string) => Promise<Hop> {
  const common = {
    variant,
    directory,
    redisUrl,
    timeoutMs: hasDefaultTimeouts(bench) ? 1_000 : 30_000,
    jwtSecret: randomBytes(32).toString("hex"),
    jwtKeys: generateKeyPairSync("ec", {
      namedCurve: "P-256",
      privateKeyEncoding: { type: "pkcs8", format: "pem" },
      publicKeyEncoding: { type: "spki", format: "pem" },
    }),
  };
  return async (name) => {
    const nodeArgs = profileFlags(bench, `${variant}-${name}`);
    const hop = await startRemote<ChainHop>(bench, "chain-hop", {
      nodeArgs,
      env: cleanEnvironment(),
    });
    // Node writes a profile only at an orderly exit.
    if (nodeArgs.length > 0) bench.defer(() => hop.child.kill("SIGTERM"));
    const credentials = {
      rootCertificatesFile: `${directory}/certificates/ca.pem`,
      certificateChainFile: `${directory}/certificates/${name}.pem`,
      privateKeyFile: `${directory}/secrets/${name}.key`,
    };
    const sdk = { target, credentials, clientName: name };
    return {
      ...hop,
      listen: (nextPorts) =>
        hop.call(name === "login" ? "gateway" : "service", { ...common, sdk, nextPorts }),
    };
  };
}
