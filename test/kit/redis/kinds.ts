import { writeFileSync } from "node:fs";
import { join } from "node:path";

import { Redis } from "ioredis";

import { startProcess } from "../process/child.js";
import { freePort } from "../process/free-port.js";
import { eventually } from "../time/eventually.js";
import { REDIS_PROGRAM } from "./program.js";
import { type RedisServer, startRedisServer } from "./start-redis.js";

/** The kinds of Redis that a URL can name. */
export const REDIS_KINDS = ["single", "cluster", "sentinel"] as const;

type RedisKind = (typeof REDIS_KINDS)[number];

/** One Redis with data, behind a URL of some kind. */
export interface RedisOfKind {
  readonly server: RedisServer;
  /** The URL, with `login` before the host: `user:password@`. */
  url(login?: string): string;
  stop(): Promise<void>;
}

/** Starts a Redis: alone, as the one node of a cluster, or with a Sentinel that names it. */
export async function startRedisOfKind(
  kind: RedisKind,
  config: Readonly<Record<string, string>> = {},
): Promise<RedisOfKind> {
  if (kind === "cluster") return await startNode(config);
  const server = await startRedisServer({ config });
  if (kind === "sentinel") return await startSentinel(server);
  return {
    server,
    url: (login = "") => `redis://${login}127.0.0.1:${server.port}`,
    stop: async () => {
      await server.close();
    },
  };
}

async function startNode(config: Readonly<Record<string, string>>): Promise<RedisOfKind> {
  const server = await startRedisServer({
    config: {
      ...config,
      "cluster-enabled": "yes",
      "cluster-port": String(await freePort()),
      "cluster-announce-ip": "127.0.0.1",
    },
  });
  const admin = new Redis(server.url);
  await admin.cluster("ADDSLOTSRANGE", 0, 16_383);
  await eventually(async () => (await admin.cluster("INFO")).includes("cluster_state:ok"));
  admin.disconnect();
  return {
    server,
    url: (login = "") => `redis+cluster://${login}127.0.0.1:${server.port}`,
    stop: async () => {
      await server.close();
    },
  };
}

async function startSentinel(server: RedisServer): Promise<RedisOfKind> {
  const port = await freePort();
  const path = join(server.folder, "sentinel.conf");
  writeFileSync(path, `port ${port}\nsentinel monitor main 127.0.0.1 ${server.port} 1\n`);
  const sentinel = startProcess(REDIS_PROGRAM, [path, "--sentinel"]);
  const admin = new Redis({ port, retryStrategy: () => 20 });
  admin.on("error", () => undefined);
  await eventually(async () => await admin.ping());
  admin.disconnect();
  return {
    server,
    url: (login = "") => `redis+sentinel://${login}127.0.0.1:${port}/main`,
    stop: async () => {
      await sentinel.kill();
      await server.close();
    },
  };
}
