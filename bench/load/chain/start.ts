import assert from "node:assert/strict";
import { generateKeyPairSync, randomBytes } from "node:crypto";
import { appendFileSync, readFileSync, writeFileSync } from "node:fs";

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
import { startRemote } from "../remote.ts";
import { hasDefaultTimeouts, type Setup, startSetup } from "../setup.ts";
import { type Callee, connectTo } from "./contract.ts";
import type { RoundTrips, Variant } from "./guards.ts";

/** The setting that makes an authority issue signed sessions, as `init` writes it. */
export const SIGNED_SESSIONS = /^ {2}signed_sessions: true\n/m;

/** The size of each of the two services. */
interface Layout {
  readonly replicas: number;
  /** The replicas are divided evenly among this many processes. */
  readonly processes: number;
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
  /** Returns the totals of each gateway and each replica. */
  roundTrips(): Promise<Record<"gateways" | "services", RoundTrips[]>>;
}

/** A process that runs gateways, or replicas of one service. */
interface Hop {
  readonly pid: number;
  /** Starts a server, and returns its port. */
  listen(nextPorts: readonly number[]): Promise<number>;
  roundTrips(): Promise<RoundTrips[]>;
}

/** Starts a chain with one gateway for each variant. No two variants share a store or an authority. */
export async function startChains(
  bench: Bench,
  variants: readonly Variant[],
  layout: Layout,
): Promise<Chain[]> {
  const main = await startSetup(bench, { edit: addServices });
  const chains: Chain[] = [];
  for (const variant of variants) {
    const setup =
      variant === "unsigned"
        ? await startSetup(bench, { name: "unsigned-server", edit: addServicesWithoutSigning })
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

function addServicesWithoutSigning(directory: string): void {
  addServices(directory);
  const path = `${directory}/coatcheck.yaml`;
  writeFileSync(path, readFileSync(path, "utf8").replace(SIGNED_SESSIONS, ""));
}

/** A variant without an authority uses only the certificates of `setup`. */
async function startChain(
  bench: Bench,
  variant: Variant,
  { setup, replicas, processes }: Layout & { readonly setup: Setup },
): Promise<Chain> {
  const hasAuthority = variant === "coatcheck" || variant === "unsigned";
  const ownRedis = variant === "redis" ? await startRedis(bench, APPEND_ONLY) : undefined;
  const startHop = hopStarter(bench, variant, { setup, redisUrl: ownRedis?.url ?? "" });
  const hops: Hop[] = [];
  async function startService(name: string, nextPorts: readonly number[]): Promise<number[]> {
    const started = Array.from({ length: processes }, async (_none, index) => {
      const hop = await startHop(name, index);
      hops.push(hop);
      const own: number[] = [];
      while (own.length < replicas / processes) own.push(await hop.listen(nextPorts));
      return own;
    });
    return (await Promise.all(started)).flat();
  }
  const billing = await startService("billing", []);
  const orders = await startService("orders", billing);
  const gateway = await startHop("login", 0);
  const ports = [await gateway.listen(orders)];
  return {
    variant,
    replicas,
    ports,
    pids: [...hops, gateway].map(({ pid }) => pid),
    setup: hasAuthority ? setup : undefined,
    redis: hasAuthority ? setup.redis : ownRedis,
    services: [orders, billing].map((each) => connectTo(setup.directory, each)),
    async addGateway() {
      ports.push(await gateway.listen(orders));
    },
    roundTrips: async () => ({
      gateways: await gateway.roundTrips(),
      services: (await Promise.all(hops.map((hop) => hop.roundTrips()))).flat(),
    }),
  };
}

/** Returns a function that starts a process for the caller `name`. The gateway is `login`. */
function hopStarter(
  bench: Bench,
  variant: Variant,
  { setup: { directory, caller }, redisUrl }: { readonly setup: Setup; readonly redisUrl: string },
): (name: string, index: number) => Promise<Hop> {
  const target = caller("login")["COATCHECK_TARGET"] ?? assert.fail();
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
  return async (name, index) => {
    const nodeArgs = profileFlags(bench, `${variant}-${name}-${index}`);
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
      pid: hop.child.pid,
      listen: (nextPorts) =>
        hop.call(name === "login" ? "gateway" : "service", { ...common, sdk, nextPorts }),
      roundTrips: () => hop.call("roundTrips"),
    };
  };
}
