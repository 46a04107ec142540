import { hash } from "node:crypto";
import { mkdtempSync, readFileSync, rmSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";

import type { Redis } from "ioredis";

import { ROOT } from "../process/child.ts";
import type { TestCa } from "../tls/certificates.ts";
import type { RedisConfig, RedisServerOptions, RedisTopology } from "./redis-server.ts";
import { type RedisServer, startRedis } from "./start-redis.ts";

/** A Redis node or a Sentinel, and a connection to it as the user `admin`. */
export interface SampleNode {
  readonly server: RedisServer;
  readonly admin: Redis;
  /** The TLS port if the node has one, and otherwise the plain port. */
  readonly port: number;
}

/** The changes to sentinel.conf. */
interface SentinelChanges {
  /** Directives to append. */
  readonly lines?: readonly string[];
  /** Replaces the users `default` and `coatcheck`. */
  readonly users?: readonly string[];
}

const ADMIN = { username: "admin", password: passwordOf("admin") };

/** The password that a user of the sample files has in tests. */
export function passwordOf(user: string): string {
  return `${user}-hunter2`;
}

/** Returns the text of a file in server/redis. */
export function readSample(name: string): string {
  return readFileSync(join(ROOT, "server/redis", name), "utf8");
}

/** Returns the directives that give a server a certificate for `names`. */
export function tlsConfig(ca: TestCa, names: string): RedisConfig {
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
  readonly #topologies: RedisTopology[] = [];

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
  async startNode(config: RedisConfig = {}): Promise<SampleNode> {
    return await this.#start({ config: { ...this.#include("redis.conf"), ...config } });
  }

  /** Starts a replica, and waits until it has the primary's data. */
  async startReplica({ server }: SampleNode): Promise<SampleNode> {
    return await this.#start({ config: this.#include("redis.conf"), replicaOf: server });
  }

  /** Starts a Sentinel that calls the primary "main". */
  async startSentinel(
    primary: SampleNode,
    { lines = [], users }: SentinelChanges = {},
  ): Promise<SampleNode> {
    const sample = this.#fill("sentinel.conf")
      .replace("PRIMARY_HOST 6379", `127.0.0.1 ${primary.port}`)
      .replace(/^user default .*\nuser coatcheck .*/m, (both) => users?.join("\n") ?? both);
    return await this.#start({ sentinelConf: [sample, ...lines] });
  }

  /** Starts a cluster of primaries that share the slots, followed by replicas of the first. */
  async startCluster(
    size: { readonly primaries: number; readonly replicas?: number },
    overrides: RedisConfig = {},
  ): Promise<readonly [SampleNode, ...SampleNode[]]> {
    const config = { ...this.#include("cluster.conf"), ...overrides };
    const cluster = await startRedis({ topology: "cluster", ...size, config, login: ADMIN });
    this.#topologies.push(cluster);
    const [first, ...others] = cluster.servers;
    return [nodeOf(first), ...others.map(nodeOf)];
  }

  async close(): Promise<void> {
    await Promise.all(this.#topologies.map((each) => each.close()));
    rmSync(this.#folder, { recursive: true, force: true });
  }

  async #start(options: RedisServerOptions): Promise<SampleNode> {
    const server = await startRedis({ ...options, login: ADMIN });
    this.#topologies.push(server);
    return nodeOf(server);
  }

  #include(name: string): RedisConfig {
    return { include: join(this.#folder, name) };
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
}

function nodeOf(server: RedisServer): SampleNode {
  return { server, admin: server.admin, port: server.announcedPort };
}
