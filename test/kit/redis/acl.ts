import { readFileSync } from "node:fs";

import { Redis } from "ioredis";

import { ROOT } from "../process/child.js";
import { type RedisServer, startRedis } from "./start-redis.js";

const NAME = "coatcheck";

/** The words of the ACL line that the operator's page gives, from the key pattern on. */
export const ACL_RULES: readonly string[] = readWords(/^ACL SETUSER coatcheck on >PASSWORD (.+)$/m);

/** The words that the page adds to it for a cluster. */
export const CLUSTER_ACL_RULES: readonly string[] = readWords(/ A cluster needs `(.+?)` as well\./);

function readWords(shape: RegExp): readonly string[] {
  const page = readFileSync(`${ROOT}docs/operations/redis.md`, "utf8");
  const [, words] = shape.exec(page) ?? [];
  if (words === undefined) throw new Error("Cannot find the rights in docs/operations/redis.md");
  return words.split(" ");
}

/** A Redis with a user that has the documented rights, in the namespaces of tests. */
export interface RestrictedRedis {
  readonly server: RedisServer;
  /** The URL with that user. */
  readonly url: string;
  /** Takes rights away, or gives them: `-info`. */
  change(...rights: readonly string[]): Promise<void>;
  /** The connections to it, each as CLIENT LIST tells it. */
  clients(): Promise<readonly string[]>;
  close(): Promise<void>;
}

// A test's namespace is "t", ten characters and a colon.
const TEST_RIGHTS = ACL_RULES.map((word) => word.replace(/^([~&])cc:/, "$1t*:"));

/**
 * Makes the user on a Redis, and returns the URL with it. Where that is not ours to do, on a Redis
 * that was given, it is the URL as it was.
 */
export async function withLeastPrivilege(url: string): Promise<string> {
  const admin = new Redis(url);
  try {
    await admin.call("ACL", "SETUSER", NAME, "on", ">password", ...TEST_RIGHTS);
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

/** Starts a Redis whose user may do what the operator's page says, and nothing else. */
export async function startRestrictedRedis(): Promise<RestrictedRedis> {
  const server = await startRedis();
  const { admin } = server;
  async function change(...words: readonly string[]): Promise<void> {
    await admin.call("ACL", "SETUSER", NAME, ...words);
  }
  await change("on", ">password", ...TEST_RIGHTS);
  return {
    server,
    url: `redis://${NAME}:password@127.0.0.1:${server.port}`,
    change,
    clients: async () => String(await admin.client("LIST")).split("\n"),
    close: () => server.close(),
  };
}
