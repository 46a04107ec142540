import { mkdtempSync, rmSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";

import { Redis } from "ioredis";

import { type Child, startProcess } from "../process/child.js";
import { freePort } from "../process/free-port.js";
import { eventually } from "../time/eventually.js";
import type { TestCa } from "../tls/certificates.js";
import { REDIS_PROGRAM } from "./program.js";
import { type RedisServer, startRedisServer } from "./start-redis.js";

type Config = Readonly<Record<string, string>>;

/** A primary and its replica, with Sentinels that know both: plain, or all of it over TLS. */
export class WatchedRedis {
  readonly #ca: TestCa | undefined;
  readonly #folder = mkdtempSync(join(tmpdir(), "coatcheck-sentinels-"));
  readonly #servers: RedisServer[] = [];
  readonly #sentinels: Child[] = [];
  #primaryPort = 0;

  private constructor(ca: TestCa | undefined) {
    this.#ca = ca;
  }

  /** Starts the two servers. With an authority they have certificates of it and speak TLS. */
  static async start(ca?: TestCa): Promise<WatchedRedis> {
    const redis = new WatchedRedis(ca);
    redis.#primaryPort = await redis.#startServer({});
    await redis.#startServer({ replicaof: `127.0.0.1 ${redis.#primaryPort}` });
    return redis;
  }

  /** Starts a Sentinel that calls the primary "main", with a certificate of `ca`, and returns its port. */
  async startSentinel(ca = this.#ca): Promise<number> {
    const port = await freePort();
    const path = join(this.#folder, `sentinel-${port}.conf`);
    const lines = [
      ...(ca === undefined ? [`port ${port}`] : ["port 0", `tls-port ${port}`]),
      // Its connections to the servers follow the setting for replication.
      ...Object.entries(this.#tls(ca)).map(([name, value]) => `${name} ${value}`),
      `dir ${this.#folder}`,
      `sentinel monitor main 127.0.0.1 ${this.#primaryPort} 1`,
    ];
    writeFileSync(path, `${lines.join("\n")}\n`);
    this.#sentinels.push(startProcess(REDIS_PROGRAM, [path, "--sentinel"]));
    await eventually(async () => (await askSentinel(port, ca, "MASTERS")) !== undefined);
    return port;
  }

  /** Asks a Sentinel, as an operator does. */
  async ask(port: number, ...command: readonly string[]): Promise<unknown> {
    return await askSentinel(port, this.#ca, ...command);
  }

  async stop(): Promise<void> {
    for (const sentinel of this.#sentinels) await sentinel.kill();
    for (const server of this.#servers) await server.close();
    rmSync(this.#folder, { recursive: true, force: true });
  }

  /** The port for everybody: with TLS a server has a plain one besides, for the test alone. */
  async #startServer(config: Config): Promise<number> {
    const settings = { ...this.#tls(this.#ca), "repl-diskless-sync-delay": "0", ...config };
    const tlsPort = this.#ca === undefined ? undefined : await freePort();
    const server = await startRedisServer({
      config: tlsPort === undefined ? settings : { ...settings, "tls-port": String(tlsPort) },
    });
    this.#servers.push(server);
    return tlsPort ?? server.port;
  }

  #tls(ca: TestCa | undefined): Config {
    if (ca === undefined || this.#ca === undefined) return {};
    const { certPath, keyPath } = ca.issue({ names: "IP:127.0.0.1" });
    return {
      "tls-cert-file": certPath,
      "tls-key-file": keyPath,
      "tls-ca-cert-file": this.#ca.path,
      "tls-auth-clients": "no",
      "tls-replication": "yes",
    };
  }
}

async function askSentinel(
  port: number,
  ca: TestCa | undefined,
  ...command: readonly string[]
): Promise<unknown> {
  const tls = ca === undefined ? {} : { tls: { ca: ca.cert } };
  const redis = new Redis({ host: "127.0.0.1", port, ...tls, lazyConnect: true });
  redis.on("error", () => undefined);
  try {
    await redis.connect();
    return await redis.call("SENTINEL", ...command);
  } finally {
    redis.disconnect();
  }
}
