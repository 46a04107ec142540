import assert from "node:assert/strict";
import { readFileSync } from "node:fs";
import { join } from "node:path";
import { parseEnv } from "node:util";

import { createKeySpace } from "#server/store/redis/scripts/keys.ts";
import { readVoters } from "#server/store/redis/votes/elections.ts";
import { Redis, type RedisOptions } from "ioredis";

import { type Child, startProcess } from "../../../test/kit/process/child.ts";
import { freePort } from "../../../test/kit/process/free-port.ts";
import { REDIS_PROGRAM } from "../../../test/kit/redis/program.ts";
import { eventually } from "../../../test/kit/time/eventually.ts";
import { startBuilt } from "../../runner/builds.ts";
import type { Bench } from "../../runner/scenario.ts";
import { cleanEnvironment } from "../../runner/servers.ts";

const CLI = "server/src/cli/coatcheck.ts";
const HOST = "127.0.0.1";
const PORT_FLAGS = ["ports", "health-ports", "redis-ports", "sentinel-ports"] as const;

type Ports = Readonly<Record<(typeof PORT_FLAGS)[number], readonly number[]>>;

/** The processes of `coatcheck init --sentinel`, from its unchanged files. */
export class SentinelSetup {
  readonly #bench: Bench;
  readonly #ports: Ports;
  readonly #nodes = new Map<number, Child>();
  readonly #sentinels: readonly Redis[];

  /** Starts a setup that ends with the scenario. */
  static async start(bench: Bench): Promise<SentinelSetup> {
    const ports: Record<string, readonly number[]> = {};
    for (const flag of PORT_FLAGS) ports[flag] = await Promise.all([1, 2, 3].map(freePort));
    const flags = Object.entries(ports).map(([flag, values]) => `--${flag}=${values.join()}`);
    const args = ["init", join(bench.folder, "setup"), "--sentinel", ...flags];
    const init = startBuilt(bench, CLI, { args });
    assert.equal((await init.exited).code, 0, init.stderr);
    return new SentinelSetup(bench, ports as Ports);
  }

  private constructor(bench: Bench, ports: Ports) {
    this.#bench = bench;
    this.#ports = ports;
    for (const [index, port] of ports["redis-ports"].entries()) {
      this.#startNode(port);
      this.#startRedis(`data/redis-${index + 1}/sentinel.conf`, "--sentinel");
      const args = ["serve", "--env", this.#path(`authority-${index + 1}.env`)];
      startBuilt(bench, CLI, { args, env: cleanEnvironment() });
    }
    this.#sentinels = ports["sentinel-ports"].map((port) => this.#connect({ host: HOST, port }));
  }

  /** Returns a variable of the caller `login`. */
  variable(name: string): string {
    return parseEnv(readFileSync(this.#path("login.env"), "utf8"))[name] ?? assert.fail(name);
  }

  /** Returns an ioredis client with the default options, which follows the Sentinels. */
  connectToPrimary(): Redis {
    const sentinels = this.#ports["sentinel-ports"].map((port) => ({ host: HOST, port }));
    return this.#connect({ name: "main", sentinels });
  }

  /** Returns the port of the primary that each Sentinel names. */
  async namedPorts(): Promise<readonly number[]> {
    const replies = await Promise.all(
      this.#sentinels.map((each) => each.call("SENTINEL", "GET-MASTER-ADDR-BY-NAME", "main")),
    );
    return replies.map((reply) => Number((reply as readonly string[])[1]));
  }

  /** Waits until all voters vote, and each Sentinel could promote either replica. */
  async untilHealthy(primary: Redis): Promise<void> {
    await eventually(
      async () => {
        for (const sentinel of this.#sentinels) {
          assert.match(await sentinel.info("sentinel"), /status=ok.*slaves=2,sentinels=3/);
          const replicas = JSON.stringify(await sentinel.call("SENTINEL", "REPLICAS", "main"));
          assert.equal(replicas.match(/"flags","slave"/g)?.length, 2, replicas);
        }
        assert.equal((await primary.info("replication")).match(/state=online/g)?.length, 2);
        const states = await readVoters(primary, createKeySpace("cc:"));
        return states.every((state) => state === "voting");
      },
      { timeoutMs: 120_000, intervalMs: 250 },
    );
  }

  async kill(port: number): Promise<void> {
    await this.#nodes.get(port)?.kill();
  }

  /** Restarts a node as a replica. The Sentinels would make it one after more than 10 s. */
  async restart(port: number): Promise<void> {
    const primary = (await this.namedPorts()).find((named) => named !== port);
    this.#startNode(port, "--replicaof", HOST, String(primary));
  }

  #startNode(port: number, ...flags: readonly string[]): void {
    const host = this.#ports["redis-ports"].indexOf(port) + 1;
    this.#nodes.set(port, this.#startRedis(`data/redis-${host}/redis.conf`, ...flags));
  }

  #startRedis(file: string, ...flags: readonly string[]): Child {
    const child = startProcess(REDIS_PROGRAM, [this.#path(file), ...flags]);
    this.#bench.defer(() => child.kill());
    return child;
  }

  #connect(options: Pick<RedisOptions, "host" | "port" | "name" | "sentinels">): Redis {
    const password = readFileSync(this.#path("secrets/redis-admin.password"), "utf8").trim();
    const login = { username: "admin", sentinelUsername: "admin", sentinelPassword: password };
    const redis = new Redis({ ...options, ...login, password });
    this.#bench.defer(redis.disconnect.bind(redis));
    return redis.on("error", () => undefined);
  }

  #path(file: string): string {
    return join(this.#bench.folder, "setup", file);
  }
}
