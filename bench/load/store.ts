import type { AuthorityOptions } from "#server/authority/create-authority.js";
import { createRedisStore } from "#server/store/redis/redis-store.js";
import { Redis } from "ioredis";

import { startRedis } from "../../test/kit/redis/start-redis.js";

/** A Redis that nobody else uses, and the maker of a store on it whose reaper is off. */
export interface OwnRedis {
  readonly admin: Redis;
  readonly createStore: NonNullable<AuthorityOptions["createStore"]>;
}

/** Runs a measurement on a Redis of its own. */
export async function withOwnRedis(measure: (redis: OwnRedis) => Promise<void>): Promise<void> {
  const server = await startRedis({ config: { appendonly: "no" } });
  const admin = new Redis(server.url);
  const own = {
    url: server.url,
    reapIntervalMs: 0,
    commandTimeoutMs: 10_000,
    dangerousRedis: true,
  };
  try {
    await measure({ admin, createStore: (options) => createRedisStore({ ...options, ...own }) });
  } finally {
    admin.disconnect();
    await server.close();
  }
}

/** The middle one of some values. */
export function median(values: readonly number[]): number {
  return values.toSorted((a, b) => a - b)[values.length >> 1] ?? NaN;
}

/** A device as a browser shows it. */
export const DEVICE = {
  id: "4f6c2a0e-8d1b-4c57-9e3a-7b5d1f0c9a21",
  name: "",
  ipAddress: "192.0.2.7",
  userAgent: "Mozilla/5.0 (X11; Linux x86_64; rv:140.0) Gecko/20100101 Firefox/140.0",
};

/** Attributes of so many bytes, keys and values together, in four entries. */
export function attributesOf(bytes: number, letter = "x"): Map<string, string> {
  const keys = bytes === 0 ? [] : ["ui_state/a", "ui_state/b", "ui_state/c", "ui_state/d"];
  return new Map(keys.map((key) => [key, letter.repeat(bytes / 4 - key.length)]));
}

/** Prints a row of a table: its name, and its figures to the right. */
export function printRow(name: string, ...cells: readonly (string | number)[]): void {
  console.log(name.padEnd(28) + cells.map((cell) => String(cell).padStart(11)).join(""));
}
