import { mkdirSync, mkdtempSync, rmSync } from "node:fs";
import { connect } from "node:net";
import { tmpdir } from "node:os";
import { join } from "node:path";

import { Redis } from "ioredis";

import { startProcess, type Child } from "../process/child.js";
import { freePort } from "../process/free-port.js";
import { eventually } from "../time/eventually.js";
import { REDIS_PROGRAM } from "./program.js";

/** The options of a private Redis. */
interface RedisServerOptions {
  /** Directives as in redis.conf, over the defaults: `{ appendonly: "yes" }`. */
  readonly config?: Readonly<Record<string, string>>;
  /** Added to this process's environment. */
  readonly env?: Readonly<Record<string, string>>;
}

/** As production has it, but nothing on disk unless a test asks. */
const DEFAULT_CONFIG = {
  bind: "127.0.0.1",
  save: "",
  appendonly: "no",
  "maxmemory-policy": "noeviction",
  "hash-max-listpack-value": "1024",
};

/** Starts a private `redis-server` on a free port, with a folder of its own. */
export async function startRedisServer(options: RedisServerOptions = {}): Promise<RedisServer> {
  const folder = mkdtempSync(join(tmpdir(), "coatcheck-redis-"));
  const server = new RedisServer({ port: await freePort(), folder, ...options });
  try {
    await server.start();
    return server;
  } catch (error) {
    rmSync(folder, { recursive: true, force: true });
    throw error;
  }
}

/** One `redis-server` process, which can be ended and started again where it was. */
export class RedisServer {
  readonly port: number;
  readonly folder: string;
  readonly env: Readonly<Record<string, string>>;
  readonly #config: Readonly<Record<string, string>>;
  #child: Child | undefined;

  constructor({
    port,
    folder,
    config = {},
    env = {},
  }: RedisServerOptions & { port: number; folder: string }) {
    this.port = port;
    this.folder = folder;
    this.env = env;
    this.#config = { ...DEFAULT_CONFIG, ...config, port: String(port), dir: folder };
  }

  get url(): string {
    const password = this.#config["requirepass"];
    return `redis://${password === undefined ? "" : `:${password}@`}127.0.0.1:${this.port}`;
  }

  get pid(): number {
    return this.#running.pid;
  }

  /** True if the last process is gone, whoever ended it. */
  get hasEnded(): boolean {
    return this.#running.hasEnded;
  }

  /** The output of the last process. */
  get output(): string {
    return this.#child === undefined ? "" : this.#child.stdout + this.#child.stderr;
  }

  /**
   * Starts the process, also again after `kill`, and waits until it answers. `config` is for this
   * process alone.
   */
  async start(config: Readonly<Record<string, string>> = {}): Promise<void> {
    const directives = Object.entries({ ...this.#config, ...config }).flatMap(([name, value]) => [
      `--${name}`,
      value,
    ]);
    const child = startProcess(REDIS_PROGRAM, directives, { env: this.env });
    this.#child = child;
    const ended = child.exited.then(() => {
      throw new Error(`Cannot start ${REDIS_PROGRAM} on port ${this.port}: ${this.output}`);
    });
    // It ends one day; only while we wait for the start is that a failure.
    ended.catch(() => undefined);
    const answers = eventually(async () => await answersPing(this.port));
    await Promise.race([answers, ended]).finally(() => {
      answers.catch(() => undefined);
    });
  }

  /** `kill -9`. The folder stays. */
  async kill(): Promise<void> {
    await this.#running.kill("SIGKILL");
  }

  /** `kill -9`, then a start on the same port and folder. */
  async restart(): Promise<void> {
    await this.kill();
    await this.start();
  }

  /** Freezes it: connections stay open and nothing is answered. */
  pause(): void {
    this.#running.pause();
  }

  /** Lets a frozen one go on. */
  resume(): void {
    this.#running.resume();
  }

  /** Ends it for good and removes its folder. */
  async close(): Promise<void> {
    await this.kill();
    rmSync(this.folder, { recursive: true, force: true });
  }

  get #running(): Child {
    if (this.#child === undefined) throw new Error("Cannot use redis-server before start()");
    return this.#child;
  }
}

/** Waits until a replica has its primary's data, and the primary counts on it. */
export async function untilFollowing(replica: Redis): Promise<void> {
  await eventually(async () => (await replica.info("replication")).includes("link_status:up"));
  const [, port] = /master_port:(\d+)/.exec(await replica.info("replication")) ?? [];
  const primary = new Redis(Number(port));
  try {
    const known = `port=${replica.options.port},state=online`;
    await eventually(async () => (await primary.info("replication")).includes(known));
  } finally {
    primary.disconnect();
  }
}

/** Has a Redis refuse changes, as with a full disk: its file cannot be renamed to where a folder is. */
export async function failSaving({ folder, url }: RedisServer): Promise<void> {
  const admin = new Redis(url);
  try {
    mkdirSync(join(folder, "dump.rdb/x"), { recursive: true });
    await admin.config("SET", "save", "3600 1");
    // On Redis 8, a replica can be online before the process that sent it the snapshot has ended.
    await eventually(async () =>
      (await admin.info("persistence")).includes("rdb_bgsave_in_progress:0"),
    );
    await admin.bgsave();
    await eventually(async () =>
      (await admin.info("persistence")).includes("rdb_last_bgsave_status:err"),
    );
  } finally {
    admin.disconnect();
  }
}

/** True if a Redis there is done loading. One that asks for a password is. */
async function answersPing(port: number): Promise<boolean> {
  return await new Promise((resolve) => {
    const socket = connect(port, "127.0.0.1", () => socket.write("PING\r\n"));
    socket.setTimeout(1_000, () => socket.destroy());
    socket.once("data", (reply) => {
      resolve(/^(\+PONG|-NOAUTH)/.test(reply.toString()));
      socket.destroy();
    });
    socket.on("error", () => undefined);
    socket.once("close", () => {
      resolve(false);
    });
  });
}
