import { Redis } from "ioredis";
import { onTestFinished } from "vitest";

import { type RedisServer, startRedisServer, untilFollowing } from "./start-redis.js";

/** A Redis process with an unrestricted connection to it. */
export interface RedisNode {
  readonly server: RedisServer;
  readonly admin: Redis;
}

/** Starts a Redis that stops with the current test. */
export async function startNode(config: Readonly<Record<string, string>> = {}): Promise<RedisNode> {
  const server = await startRedisServer({ config: { "repl-diskless-sync-delay": "0", ...config } });
  const admin = new Redis(server.url).on("error", () => undefined);
  onTestFinished(async () => {
    admin.disconnect();
    await server.close();
  });
  return { server, admin };
}

/** Starts a replica of the Redis at a port, and waits until it is online. */
export async function startReplicaOf({ port }: { readonly port: number }): Promise<RedisNode> {
  const node = await startNode({ replicaof: `127.0.0.1 ${port}` });
  await untilFollowing(node.admin);
  return node;
}

/** Returns the directives that remove commands from Redis, as managed services do. */
export function withoutCommands(...commands: readonly string[]): Record<string, string> {
  return Object.fromEntries(commands.map((command) => [`rename-command ${command}`, ""]));
}
