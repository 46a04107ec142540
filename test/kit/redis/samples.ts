import { hash } from "node:crypto";
import { mkdtempSync, readFileSync, rmSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";

import { Redis } from "ioredis";

import { type Child, ROOT, startProcess } from "../process/child.js";
import { freePort } from "../process/free-port.js";
import { eventually } from "../time/eventually.js";
import type { TestCa } from "../tls/certificates.js";
import { REDIS_PROGRAM } from "./program.js";
import { type RedisServer, startRedisServer } from "./start-redis.js";

type Config = Readonly<Record<string, string>>;

/** A Redis node, and a connection to it as the user `admin`. */
export interface SampleNode {
  readonly server: RedisServer;
  readonly admin: Redis;
  /** The TLS port if the node has one, and otherwise the plain port. */
  readonly port: number;
}

/** A Sentinel, and a connection to it as the user `admin`. */
export interface SampleSentinel {
  readonly process: Child;
  readonly admin: Redis;
  readonly port: number;
}

/** The changes to sentinel.conf. */
interface SentinelChanges {
  /** Directives to append. */
  readonly lines?: readonly string[];
  /** Replaces the users `default` and `coatcheck`. */
  readonly users?: readonly string[];
}

/** The password that a user of the sample files has in tests. */
export function passwordOf(user: string): string {
  return `${user}-hunter2`;
}

/** Returns the text of a file in server/redis. */
export function readSample(name: string): string {
  return readFileSync(join(ROOT, "server/redis", name), "utf8");
}

/** Returns the directives that give a server a certificate for `names`. */
export function tlsConfig(ca: TestCa, names: string): Config {
  const { certPath, keyPath } = ca.issue({ names });
  return {
    "tls-cert-file": certPath,
    "tls-key-file": keyPath,
    "tls-ca-cert-file": ca.path,
    "tls-replication": "yes",
  };
}

/** Starts Redis nodes and Sentinels from the files in server/redis, and stops them together. */
export class SampleRedis {
  readonly #folder = mkdtempSync(join(tmpdir(), "coatcheck-samples-"));
  readonly #cleanups: (() => unknown)[] = [];

  constructor() {
    for (const name of ["redis.conf", "cluster.conf", "users.acl"]) {
      this.write(name, this.#fill(name));
    }
  }

  /** Writes a file that is removed with the servers, and returns its path. */
  write(name: string, content: string | Buffer): string {
    const path = join(this.#folder, name);
    writeFileSync(path, content);
    return path;
  }

  /** Starts a node. With a certificate in `config`, it also has a TLS port. */
  async startNode(config: Config = {}, file = "redis.conf"): Promise<SampleNode> {
    const tlsPort = "tls-cert-file" in config ? await freePort() : undefined;
    const server = await startRedisServer({
      config: {
        include: join(this.#folder, file),
        "repl-diskless-sync-delay": "0",
        ...config,
        ...(tlsPort !== undefined && { "tls-port": String(tlsPort) }),
      },
    });
    this.#cleanups.push(() => server.close());
    return { server, admin: this.#connect(server.port), port: tlsPort ?? server.port };
  }

  /** Starts a replica, and waits until it has the primary's data. */
  async startReplica(primary: SampleNode): Promise<SampleNode> {
    const replica = await this.startNode({ replicaof: `127.0.0.1 ${primary.port}` });
    await eventually(async () => (await primary.admin.info()).includes(online(replica)));
    return replica;
  }

  /** Starts a Sentinel that calls the primary "main". */
  async startSentinel(
    primary: SampleNode,
    { lines = [], users }: SentinelChanges = {},
  ): Promise<SampleSentinel> {
    const port = await freePort();
    const sample = this.#fill("sentinel.conf")
      .replace("port 26379", `port ${port}`)
      .replace("PRIMARY_HOST 6379", `127.0.0.1 ${primary.port}`)
      .replace(/^user default .*\nuser coatcheck .*/m, (both) => users?.join("\n") ?? both);
    const path = this.write(`sentinel-${port}.conf`, [sample, ...lines, ""].join("\n"));
    const process = startProcess(REDIS_PROGRAM, [path, "--sentinel"]);
    this.#cleanups.push(() => process.kill());
    await process.waitForLine(/\+monitor/);
    return { process, admin: this.#connect(port), port };
  }

  /** Starts a cluster of primaries that share the slots, followed by replicas of the first. */
  async startCluster(
    { primaries, replicas = 0 }: { readonly primaries: number; readonly replicas?: number },
    config: Config = {},
  ): Promise<readonly [SampleNode, ...SampleNode[]]> {
    const share = Math.ceil(16_384 / primaries);
    const nodes: SampleNode[] = [];
    for (let index = 0; index < primaries + replicas; index += 1) {
      const busPort = String(await freePort());
      const node = await this.startNode({ ...config, "cluster-port": busPort }, "cluster.conf");
      if (index < primaries) {
        const last = Math.min((index + 1) * share, 16_384) - 1;
        await node.admin.cluster("ADDSLOTSRANGE", index * share, last);
        await node.admin.cluster("SET-CONFIG-EPOCH", index + 1);
      }
      for (const { admin } of nodes) {
        await admin.call("CLUSTER", "MEET", "127.0.0.1", node.port, busPort);
      }
      nodes.push(node);
    }
    const [first, ...others] = nodes;
    if (first === undefined) throw new Error("A cluster needs a primary");
    const id = await first.admin.cluster("MYID");
    for (const replica of nodes.slice(primaries)) {
      await eventually(async () => await replica.admin.cluster("REPLICATE", id));
      await eventually(async () => (await first.admin.info()).includes(online(replica)));
    }
    for (const { admin } of nodes) {
      await eventually(async () => {
        const info = await admin.cluster("INFO");
        const known = String(await admin.cluster("NODES"));
        return (
          /cluster_state:ok\s+cluster_slots_assigned:16384/.test(info) &&
          known.split(" slave ").length + Number(known.includes("myself,slave")) === replicas + 1
        );
      });
    }
    return [first, ...others];
  }

  async stop(): Promise<void> {
    for (const cleanup of this.#cleanups.toReversed()) await cleanup();
    rmSync(this.#folder, { recursive: true, force: true });
  }

  /** Fills in a sample's passwords and paths, as an operator does. */
  #fill(name: string): string {
    return readSample(name)
      .replaceAll(/([A-Z]+)_PASSWORD(_SHA256)?\b/g, (_, user: string, digest?: string) => {
        const password = passwordOf(user.toLowerCase());
        return digest === undefined ? password : hash("sha256", password);
      })
      .replaceAll(/\/etc\/redis|\/var\/lib\/redis/g, this.#folder);
  }

  #connect(port: number): Redis {
    const login = { username: "admin", password: passwordOf("admin") };
    const admin = new Redis({ host: "127.0.0.1", port, ...login, maxRetriesPerRequest: null });
    admin.on("error", () => undefined);
    this.#cleanups.push(() => {
      admin.disconnect();
    });
    return admin;
  }
}

function online({ port }: SampleNode): string {
  return `port=${port},state=online`;
}
