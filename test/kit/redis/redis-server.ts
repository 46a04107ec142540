import { mkdirSync, mkdtempSync, rmSync, writeFileSync } from "node:fs";
import { connect } from "node:net";
import { tmpdir } from "node:os";
import { join } from "node:path";

import { Redis } from "ioredis";

import { type Child, startProcess } from "../process/child.ts";
import { freePort } from "../process/free-port.ts";
import { onExit } from "../process/on-exit.ts";
import { eventually } from "../time/eventually.ts";
import { REDIS_PROGRAM } from "./program.ts";

/** Directives as in redis.conf: `{ appendonly: "yes" }`. */
export type RedisConfig = Readonly<Record<string, string>>;

export interface RedisServerOptions {
  /** Overrides the defaults. With a `tls-cert-file`, the server also has a TLS port. */
  readonly config?: RedisConfig;
  /** Added to this process's environment. */
  readonly env?: Readonly<Record<string, string>>;
  /** The user of the `admin` connection. @default the default user */
  readonly login?: { readonly username: string; readonly password: string };
  /** Starts the server as a replica, and waits until it has this primary's data. */
  readonly replicaOf?: RedisServer;
  /** Replicates through this proxy in front of `replicaOf`. */
  readonly via?: { readonly port: number };
  /** Starts a Sentinel with these lines as its sentinel.conf. */
  readonly sentinelConf?: readonly string[];
}

/** The members that every topology has. */
export interface RedisTopology {
  /** The value for `COATCHECK_REDIS_URL`. */
  readonly url: string;
  /** The servers that hold data. The first one is a primary when the topology starts. */
  readonly servers: readonly [RedisServer, ...RedisServer[]];
  /** Kills every process, and removes its files. */
  close(): Promise<void>;
}

/** Production settings, except that nothing is persisted and replicas synchronize at once. */
const DEFAULT_CONFIG = {
  bind: "127.0.0.1",
  save: "",
  appendonly: "no",
  "maxmemory-policy": "noeviction",
  "hash-max-listpack-value": "1024",
  "repl-diskless-sync-delay": "0",
};

/** One `redis-server` process with its own port and directory, which both survive a restart. */
export class RedisServer implements RedisTopology {
  readonly port: number;
  readonly folder = mkdtempSync(join(tmpdir(), "coatcheck-redis-"));
  readonly #forgetFolder = onExit(() => {
    this.#removeFolder();
  });
  readonly #options: RedisServerOptions;
  readonly #config: RedisConfig;
  #child: Child | undefined;
  #admin: Redis | undefined;

  private constructor(port: number, config: RedisConfig, options: RedisServerOptions) {
    this.port = port;
    this.#options = options;
    this.#config = { ...DEFAULT_CONFIG, ...config, port: String(port), dir: this.folder };
    const { sentinelConf } = options;
    if (sentinelConf) writeFileSync(this.#sentinelPath, `${sentinelConf.join("\n")}\n`);
  }

  /** For the topologies. Tests call `startRedis`. */
  static async create(options: RedisServerOptions): Promise<RedisServer> {
    const { config = {}, replicaOf, via } = options;
    const derived = {
      ...("tls-cert-file" in config && { "tls-port": String(await freePort()) }),
      ...(replicaOf && { replicaof: `127.0.0.1 ${via?.port ?? replicaOf.announcedPort}` }),
    };
    const server = new RedisServer(await freePort(), { ...derived, ...config }, options);
    return await closeOnFailure(server, async () => {
      await server.start();
      if (replicaOf) await server.untilReplicaOf(replicaOf);
    });
  }

  get url(): string {
    const password = this.#config["requirepass"];
    return `redis://${password === undefined ? "" : `:${password}@`}127.0.0.1:${this.port}`;
  }

  get servers(): readonly [RedisServer] {
    return [this];
  }

  /** The TLS port if the server has one, and otherwise `port`. */
  get announcedPort(): number {
    return Number(this.#config["tls-port"] ?? this.port);
  }

  /** A plaintext connection that opens at its first use. Commands wait while the server is down. */
  get admin(): Redis {
    const options = { ...this.#options.login, retryStrategy: () => 20, maxRetriesPerRequest: null };
    return (this.#admin ??= new Redis(this.url, options).on("error", () => undefined));
  }

  get env(): Readonly<Record<string, string>> {
    return this.#options.env ?? {};
  }

  get pid(): number {
    return this.#running.pid;
  }

  /** True if the latest process has exited, for any reason. */
  get hasEnded(): boolean {
    return this.#running.hasEnded;
  }

  /** The output of the latest process. */
  get output(): string {
    return this.#running.stdout + this.#running.stderr;
  }

  /** Starts a process, and waits until it responds. `config` applies only to this process. */
  async start(config: RedisConfig = {}): Promise<void> {
    const directives = Object.entries({ ...this.#config, ...config }).flatMap(([name, value]) => [
      `--${name}`,
      value,
    ]);
    const args = this.#options.sentinelConf
      ? [this.#sentinelPath, ...directives, "--sentinel"]
      : directives;
    this.#child = startProcess(REDIS_PROGRAM, args, { env: this.env });
    await eventually(async () => this.hasEnded || (await respondsToPing(this.port)));
    if (this.hasEnded) {
      throw new Error(`Cannot start ${REDIS_PROGRAM} on port ${this.port}: ${this.output}`);
    }
  }

  /** Waits until this replica is online and has every write that `primary` has accepted so far. */
  async untilReplicaOf(primary: RedisServer): Promise<void> {
    const online = `port=${this.announcedPort},state=online`;
    await eventually(async () => (await this.admin.info("replication")).includes("link_status:up"));
    await eventually(async () => (await primary.admin.info("replication")).includes(online));
    // Redis may report a new replica as online, and send it nothing for another second. A WAIT that
    // cannot succeed adds to the stream without writing a key. Some tests' primaries reject it.
    await primary.admin.wait(99, 1).catch(() => undefined);
    const offset = await primary.#replicationOffset();
    await eventually(async () => (await this.#replicationOffset()) >= offset);
  }

  /** Makes Redis reject writes, as with a full disk: a directory blocks the snapshot's path. */
  async failSaving(): Promise<void> {
    mkdirSync(join(this.folder, "dump.rdb/x"), { recursive: true });
    await this.admin.config("SET", "save", "3600 1");
    // On Redis 8, a replica can be online before the process that sent it the snapshot has ended.
    await eventually(async () => (await this.admin.info()).includes("rdb_bgsave_in_progress:0"));
    await this.admin.bgsave();
    await eventually(async () => (await this.admin.info()).includes("rdb_last_bgsave_status:err"));
  }

  /** Sends SIGKILL, and keeps the directory. */
  async kill(): Promise<void> {
    await this.#running.kill("SIGKILL");
  }

  async restart(): Promise<void> {
    await this.kill();
    await this.start();
  }

  /** Freezes the process with SIGSTOP. Its connections stay open. */
  pause(): void {
    this.#running.pause();
  }

  resume(): void {
    this.#running.resume();
  }

  async close(): Promise<void> {
    this.#admin?.disconnect();
    await this.kill();
    this.#forgetFolder();
    this.#removeFolder();
  }

  async #replicationOffset(): Promise<number> {
    return Number(/^master_repl_offset:(\d+)/m.exec(await this.admin.info("replication"))?.[1]);
  }

  #removeFolder(): void {
    rmSync(this.folder, { recursive: true, force: true, maxRetries: 3 });
  }

  get #sentinelPath(): string {
    return join(this.folder, "sentinel.conf");
  }

  get #running(): Child {
    if (this.#child === undefined) throw new Error("Cannot use redis-server before start()");
    return this.#child;
  }
}

/** Runs the rest of a topology's start-up, and leaves no process behind if that fails. */
export async function closeOnFailure<Topology extends RedisTopology>(
  topology: Topology,
  startUp: () => Promise<void>,
): Promise<Topology> {
  try {
    await startUp();
    return topology;
  } catch (error) {
    await topology.close();
    throw error;
  }
}

/** True if the Redis at the port has finished loading, even if it then rejects the default user. */
async function respondsToPing(port: number): Promise<boolean> {
  return await new Promise((resolve) => {
    const socket = connect(port, "127.0.0.1", () => socket.write("PING\r\n"));
    socket.setTimeout(1_000, () => socket.destroy());
    socket.once("data", (reply) => {
      resolve(/^(\+PONG|-NOAUTH|-NOPERM)/.test(reply.toString()));
      socket.destroy();
    });
    socket.on("error", () => undefined);
    socket.once("close", () => {
      resolve(false);
    });
  });
}
