import { readFileSync } from "node:fs";

import { Redis } from "ioredis";

import { ROOT } from "../process/child.ts";
import { type RedisServer, startRedis } from "./start-redis.ts";

const NAME = "coatcheck";

/** The rules of the documented ACL line, from the key pattern on. */
export const ACL_RULES: readonly string[] = readRules(/^ACL SETUSER coatcheck on >PASSWORD (.+)$/m);

/** The additional rules that the manual gives for a cluster. */
export const CLUSTER_ACL_RULES: readonly string[] = readRules(/ A cluster needs `(.+?)` as well\./);

function readRules(pattern: RegExp): readonly string[] {
  const page = readFileSync(`${ROOT}docs/operations/redis.md`, "utf8");
  const [, words] = pattern.exec(page) ?? [];
  if (words === undefined) throw new Error("Cannot find the rights in docs/operations/redis.md");
  return words.split(" ");
}

/** A Redis whose user has the documented permissions on the test namespaces. */
interface RestrictedRedis {
  readonly server: RedisServer;
  /** The URL with that user. */
  readonly url: string;
  /** Removes or grants permissions, such as `-info`. */
  change(...rules: readonly string[]): Promise<void>;
  /** Returns the lines of CLIENT LIST. */
  clients(): Promise<readonly string[]>;
  close(): Promise<void>;
}

// A test's namespace is "t", ten characters and a colon.
const TEST_RULES = ACL_RULES.map((word) => word.replace(/^([~&])cc:/, "$1t*:"));

/**
 * Creates the restricted user, and returns a URL that logs in as it. Returns `url` unchanged if an
 * externally provided Redis does not allow that.
 */
export async function withLeastPrivilege(url: string): Promise<string> {
  const admin = new Redis(url);
  try {
    await admin.call("ACL", "SETUSER", NAME, "on", ">password", ...TEST_RULES);
  } catch {
    return url;
  } finally {
    admin.disconnect();
  }
  const restricted = new URL(url);
  restricted.username = NAME;
  restricted.password = "password";
  return restricted.href;
}

/** Starts a Redis whose user has exactly the documented permissions. */
export async function startRestrictedRedis(): Promise<RestrictedRedis> {
  const server = await startRedis();
  const { admin } = server;
  async function change(...words: readonly string[]): Promise<void> {
    await admin.call("ACL", "SETUSER", NAME, ...words);
  }
  await change("on", ">password", ...TEST_RULES);
  return {
    server,
    url: `redis://${NAME}:password@127.0.0.1:${server.port}`,
    change,
    clients: async () => String(await admin.client("LIST")).split("\n"),
    close: () => server.close(),
  };
}
