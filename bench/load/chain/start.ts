import assert from "node:assert/strict";
import { randomBytes } from "node:crypto";
import { appendFileSync, readFileSync, writeFileSync } from "node:fs";

import { TestCa } from "../../../test/kit/tls/certificates.js";
import type { Bench } from "../../runner/scenario.js";
import { cleanEnvironment, profileFlags } from "../../runner/servers.js";
import type { ChainHop } from "../processes/chain-hop.js";
import { startRemote } from "../remote.js";
import { hasDefaultTimeouts, type Setup } from "../setup.js";
import { type Callee, connectTo } from "./contract.js";
import type { Variant } from "./guards.js";

export const REPLICAS = [0, 1];

/** The five processes of one variant. */
export interface Chain {
  readonly variant: Variant;
  /** The gateway's port. */
  readonly port: number;
  readonly pids: readonly number[];
  /** Calls `orders` or `billing` without the gateway. */
  readonly services: readonly Callee[];
}

/** Adds the caller `billing` to the files of `init`, and a server certificate for the services. */
export function addServices(directory: string): void {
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

/** Starts a variant's processes. `redisUrl` is the store of the variant `redis`. */
export async function startChain(
  bench: Bench,
  variant: Variant,
  { setup: { directory, caller }, redisUrl }: { readonly setup: Setup; readonly redisUrl: string },
): Promise<Chain> {
  const target = caller("login")["COATCHECK_TARGET"] ?? assert.fail();
  const timeoutMs = hasDefaultTimeouts(bench) ? 1_000 : 30_000;
  const common = {
    variant,
    directory,
    redisUrl,
    timeoutMs,
    jwtSecret: randomBytes(32).toString("hex"),
  };
  const pids: number[] = [];
  async function start(name: string, replica: number, nextPorts: number[]): Promise<number> {
    const nodeArgs = profileFlags(bench, `${variant}-${name}-${replica}`);
    const hop = await startRemote<ChainHop>(bench, "chain-hop", {
      nodeArgs,
      env: cleanEnvironment(),
    });
    // Node writes a profile only at an orderly exit.
    if (nodeArgs.length > 0) bench.defer(() => hop.child.kill("SIGTERM"));
    pids.push(hop.child.pid);
    const credentials = {
      rootCertificatesFile: `${directory}/certificates/ca.pem`,
      certificateChainFile: `${directory}/certificates/${name}.pem`,
      privateKeyFile: `${directory}/secrets/${name}.key`,
    };
    const sdk = { target, credentials, clientName: name };
    return await hop.call(name === "login" ? "gateway" : "service", { ...common, sdk, nextPorts });
  }
  const billing = await Promise.all(REPLICAS.map((replica) => start("billing", replica, [])));
  const orders = await Promise.all(REPLICAS.map((replica) => start("orders", replica, billing)));
  const port = await start("login", 0, orders);
  const services = [orders, billing].map((ports) => connectTo(directory, ports));
  return { variant, port, pids, services };
}
