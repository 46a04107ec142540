import { spawnSync } from "node:child_process";

import { ROOT } from "../process/child.ts";

/**
 * The server that tests start: alone, in clusters and as Sentinels. A path, or a name on the PATH.
 * `COATCHECK_TEST_REDIS_SERVER` chooses it: Valkey, or another version of Redis. Otherwise
 * `scripts/launch.mjs --redis` has put a suitable one on the PATH.
 */
export const REDIS_PROGRAM = configuredProgram() ?? "redis-server";

/** Returns the path in `COATCHECK_TEST_REDIS_SERVER`, if it is set. */
export function configuredProgram(): string | undefined {
  const path = process.env["COATCHECK_TEST_REDIS_SERVER"];
  return path === "" ? undefined : path;
}

/** A server's own name and its version: `{ name: "Valkey", version: "9.1.2", major: 9 }`. */
export interface RedisProduct {
  readonly name: "Redis" | "Valkey";
  readonly version: string;
  readonly major: number;
}

/** Identifies a program. Returns undefined if it does not run, or is neither Redis nor Valkey. */
export function productOfProgram(program: string): RedisProduct | undefined {
  const run = spawnSync(program, ["--version"], { cwd: ROOT, encoding: "utf8" });
  if (run.error !== undefined) return undefined;
  const [, name, version] = /^(Redis|Valkey) server v=([\d.]+)/.exec(run.stdout) ?? [];
  return name === undefined ? undefined : product(name === "Valkey", version);
}

/** Identifies a server from its reply to INFO. */
export function productOfInfo(info: string): RedisProduct | undefined {
  // Valkey also reports the Redis version that it is compatible with, so check its own first.
  const [, valkey] = /^valkey_version:([\d.]+)/m.exec(info) ?? [];
  const [, redis] = /^redis_version:([\d.]+)/m.exec(info) ?? [];
  return product(valkey !== undefined, valkey ?? redis);
}

function product(isValkey: boolean, version: string | undefined): RedisProduct | undefined {
  if (version === undefined) return undefined;
  return { name: isValkey ? "Valkey" : "Redis", version, major: Number.parseInt(version, 10) };
}
