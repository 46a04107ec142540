import { mkdtempSync, rmSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";

import { Redis } from "ioredis";

import { type Child, startProcess } from "../process/child.js";
import { freePort } from "../process/free-port.js";
import { eventually } from "../time/eventually.js";
import { REDIS_PROGRAM } from "./program.js";
import { type RedisServer, startRedisServer } from "./start-redis.js";

/**
 * The periods at which Sentinels look and talk, in ms. Their own are up to 10 s. One that hears
 * nothing of a promotion for four periods of publishing takes it back. One that stood still for
 * longer than its trigger does nothing for a while, which is no fault of what we test.
 */
const PERIODS = {
  "info-period": 300,
  "publish-period": 500,
  "ask-period": 100,
  "tilt-trigger": 60_000,
};

/**
 * The time after which each Sentinel calls the primary dead, in ms. Those that do so at once may each
 * vote for itself, and try again after ten seconds. So one does, and the others vote for it.
 */
const DOWN_AFTER_MS = [1_000, 60_000, 60_000];

const NAME = "main";

/** A primary with two replicas, and the three Sentinels that watch them. */
export class SentinelDeployment {
  readonly servers: readonly RedisServer[];
  readonly #admins: readonly Redis[];
  readonly #sentinels: readonly Redis[];
  readonly #processes: readonly Child[];
  readonly #folder: string;

  private constructor(parts: {
    readonly servers: readonly RedisServer[];
    readonly sentinels: readonly Redis[];
    readonly processes: readonly Child[];
    readonly folder: string;
  }) {
    this.servers = parts.servers;
    this.#admins = parts.servers.map(({ url }) => quietly(new Redis(url)));
    this.#sentinels = parts.sentinels;
    this.#processes = parts.processes;
    this.#folder = parts.folder;
  }

  /** Starts all, and waits until the Sentinels could promote a replica. */
  static async start(): Promise<SentinelDeployment> {
    const config = { "repl-diskless-sync-delay": "0" };
    const primary = await startRedisServer({ config });
    const replicaof = `127.0.0.1 ${primary.port}`;
    const replicas = [
      await startRedisServer({ config: { ...config, replicaof } }),
      await startRedisServer({ config: { ...config, replicaof } }),
    ];
    const folder = mkdtempSync(join(tmpdir(), "coatcheck-sentinels-"));
    const processes: Child[] = [];
    const sentinels: Redis[] = [];
    for (const downAfterMs of DOWN_AFTER_MS) {
      const port = await freePort();
      const lines = [
        `port ${port}`,
        `sentinel monitor ${NAME} 127.0.0.1 ${primary.port} 1`,
        `sentinel down-after-milliseconds ${NAME} ${downAfterMs}`,
        `sentinel failover-timeout ${NAME} 5000`,
      ];
      const path = join(folder, `${port}.conf`);
      writeFileSync(path, `${lines.join("\n")}\n`);
      processes.push(startProcess(REDIS_PROGRAM, [path, "--sentinel"]));
      const sentinel = quietly(new Redis({ host: "127.0.0.1", port }));
      await eventually(
        async () => await sentinel.call("SENTINEL", "DEBUG", ...Object.entries(PERIODS).flat()),
      );
      sentinels.push(sentinel);
    }
    const made = new SentinelDeployment({
      servers: [primary, ...replicas],
      sentinels,
      processes,
      folder,
    });
    await eventually(async () => await made.#isReady());
    return made;
  }

  /** `redis+sentinel://…` with all three. */
  get url(): string {
    const hosts = this.#sentinels.map(({ options }) => `127.0.0.1:${String(options.port)}`);
    return `redis+sentinel://${hosts.join(",")}/${NAME}`;
  }

  /** The server that a Sentinel names as the primary. */
  async primary(): Promise<RedisServer> {
    const address = await this.#sentinels[0]?.call("SENTINEL", "GET-MASTER-ADDR-BY-NAME", NAME);
    const port = Number(Array.isArray(address) ? address[1] : undefined);
    const server = this.servers.find((each) => each.port === port);
    if (server === undefined) throw new Error(`Cannot find the primary at port ${port}`);
    return server;
  }

  /** Has the Sentinels replace a primary that is well, and waits until they name another. */
  async failOver(): Promise<void> {
    const old = await this.primary();
    await eventually(async () => {
      // Refused while one goes on. One that fails has to be asked for again.
      await this.#sentinels[0]?.call("SENTINEL", "FAILOVER", NAME).catch(() => undefined);
      return (await this.primary()) !== old;
    });
  }

  /**
   * Cuts the replicas off: what the primary takes until `reach` is called is in no replica. They
   * stand still meanwhile, and would read the rest of a link that is there.
   */
  async cutOff(primary: RedisServer): Promise<{ readonly reach: () => void }> {
    const replicas = this.servers.filter((server) => server !== primary);
    for (const replica of replicas) replica.pause();
    await this.#adminOf(primary)?.call("CLIENT", "KILL", "TYPE", "replica");
    return {
      reach: () => {
        for (const replica of replicas) replica.resume();
      },
    };
  }

  async stop(): Promise<void> {
    for (const connection of [...this.#admins, ...this.#sentinels]) connection.disconnect();
    for (const process of this.#processes) await process.kill("SIGKILL");
    for (const server of this.servers) await server.close().catch(() => undefined);
    rmSync(this.#folder, { recursive: true, force: true });
  }

  #adminOf(server: RedisServer): Redis | undefined {
    return this.#admins[this.servers.indexOf(server)];
  }

  /** True if every Sentinel knows the others, and replicas that follow. */
  async #isReady(): Promise<boolean> {
    const states = await Promise.all(
      this.#sentinels.map(async (sentinel) => {
        const replicas = JSON.stringify(await sentinel.call("SENTINEL", "REPLICAS", NAME));
        const others = await sentinel.call("SENTINEL", "SENTINELS", NAME);
        const following = replicas.match(/"master-link-status","ok"/g)?.length ?? 0;
        return (
          Array.isArray(others) && others.length === DOWN_AFTER_MS.length - 1 && following === 2
        );
      }),
    );
    return states.every(Boolean);
  }
}

function quietly(redis: Redis): Redis {
  redis.on("error", () => undefined);
  return redis;
}
