import { once } from "node:events";

import type { Redis } from "ioredis";

import { systemClock } from "../../base/clock.js";
import {
  CONNECT_TIMEOUT_MS,
  createPlainClient,
  type RedisCredentials,
  type RedisTarget,
} from "../../store/redis/link/connection.js";
import { primariesOf, type ScriptClient } from "../../store/redis/link/scripts.js";

/** The keys that are sessions. */
export interface ForeignKeys {
  readonly prefix: string;
  readonly type: "string" | "hash";
}

/** A session as another store keeps it. */
export interface ForeignRecord {
  /** The key without its prefix: a secret. */
  readonly id: string;
  readonly value: Buffer | Readonly<Record<string, Buffer>>;
  /** The end of the key's TTL by this machine's clock, never too late. Undefined: it has none. */
  readonly expiresAtMs: number | undefined;
}

/**
 * The place of a walk: a cursor for each node that it has begun, "0" where it is done. A node is
 * named by its run, because a cursor means nothing after a restart or to a replica.
 */
type Cursors = Readonly<Record<string, string>>;

/** A step of a walk. */
export interface ForeignPage {
  readonly records: readonly ForeignRecord[];
  /** The keys that it looked at, sessions or not. */
  readonly keys: number;
  readonly cursors: Cursors;
}

/** A failure of the other Redis. It has the first word of the driver's error, which may name a key. */
export class ForeignRedisError extends Error {
  override readonly name = "ForeignRedisError";

  constructor(error: unknown) {
    const message = error instanceof Error ? error.message : "";
    const word = /^(?:connect |getaddrinfo )?([A-Z_]{3,20})\b/.exec(message)?.[1];
    super(`Cannot read the Redis to import from: ${word ?? "no connection, or no answer"}`);
  }
}

/** The keys that a step asks for: few, as that Redis serves users, and what was read grows old. */
const PAGE_KEYS = 120;

const COMMAND_TIMEOUT_MS = 10_000;

/** The Redis of another session store. It is only read. Every failure is a `ForeignRedisError`. */
export class ForeignRedis {
  readonly #client: ScriptClient;
  #connectionError: unknown;

  constructor(target: RedisTarget, credentials: () => RedisCredentials) {
    this.#client = createPlainClient(target, {
      name: "import",
      commandTimeoutMs: COMMAND_TIMEOUT_MS,
      credentials,
    });
    this.#client.on("error", (error: unknown) => {
      this.#connectionError = error;
    });
  }

  /** Connects, and returns the number of all keys. */
  async open(): Promise<number> {
    try {
      const signal = AbortSignal.timeout(CONNECT_TIMEOUT_MS + COMMAND_TIMEOUT_MS);
      // The driver looks for Sentinels for ever.
      await Promise.all([once(this.#client, "ready", { signal }), this.#client.connect()]);
      let keys = 0;
      for (const node of primariesOf(this.#client)) {
        if (node.status !== "ready") await once(node, "ready", { signal });
        keys += await node.dbsize();
      }
      return keys;
    } catch (error) {
      throw new ForeignRedisError(this.#connectionError ?? error);
    }
  }

  /** Walks over the sessions. One that is there from the first step to the last comes at least once. */
  async *walk(wanted: ForeignKeys, from: Cursors): AsyncGenerator<ForeignPage> {
    let cursors = from;
    try {
      for (const node of primariesOf(this.#client)) {
        // Asked at each step: the driver may have connected to another one meanwhile.
        for (let run = await runOf(node); cursors[run] !== "0"; run = await runOf(node)) {
          const [cursor, keys] = await node.scan(cursors[run] ?? "0", "COUNT", PAGE_KEYS);
          const sessions = keys.filter((key) => key.startsWith(wanted.prefix));
          const records = await readRecords(node, sessions, wanted);
          cursors = { ...cursors, [run]: cursor };
          yield { records, keys: keys.length, cursors };
        }
      }
    } catch (error) {
      throw new ForeignRedisError(error);
    }
  }

  close(): void {
    this.#client.disconnect();
  }
}

async function runOf(node: Redis): Promise<string> {
  const { host = "", port = 0 } = node.options;
  return /^run_id:(\w+)/m.exec(await node.info("server"))?.[1] ?? `${host}:${port}`;
}

/** Reads keys. Those of another type, and those that are gone by now, are left out. */
async function readRecords(
  node: Redis,
  keys: readonly string[],
  { prefix, type }: ForeignKeys,
): Promise<ForeignRecord[]> {
  const askedAtMs = systemClock.wallMs();
  const records = keys.map(async (key) => {
    const read = type === "hash" ? node.hgetallBuffer(key) : node.getBuffer(key);
    const [value, ttlMs] = await Promise.all([read.catch(passOverOtherType), node.pttl(key)]);
    if (value === null || ttlMs < -1) return [];
    const expiresAtMs = ttlMs === -1 ? undefined : askedAtMs + ttlMs;
    return [{ id: key.slice(prefix.length), value, expiresAtMs }];
  });
  return (await Promise.all(records)).flat();
}

function passOverOtherType(error: unknown): null {
  if (error instanceof Error && error.message.startsWith("WRONGTYPE")) return null;
  throw error;
}
