import { once } from "node:events";

import type { Redis } from "ioredis";

import {
  CONNECT_TIMEOUT_MS,
  createPlainClient,
  type RedisCredentials,
  type RedisTarget,
} from "../../store/redis/link/connection.js";
import { DatabaseError } from "../../store/redis/link/database.js";
import { primariesOf, type ScriptClient } from "../../store/redis/link/scripts.js";
import { type ForeignKeys, type ReadRecords, RecordReader } from "./record-reader.js";

/**
 * The place of a walk: a cursor for each node that it has begun, "0" where it is done. A node is
 * named by its run, because a cursor means nothing after a restart or to a replica.
 */
type Cursors = Readonly<Record<string, string>>;

/** A step of a walk. */
export interface ForeignPage extends ReadRecords {
  /** The keys that it looked at, sessions or not. */
  readonly keys: number;
  /** Where to resume after this page. Undefined if more records of the same SCAN step follow. */
  readonly cursors: Cursors | undefined;
}

/** A failure of the other Redis. It has the first word of the driver's error, which may name a key. */
export class ForeignRedisError extends Error {
  override readonly name = "ForeignRedisError";

  constructor(error: unknown) {
    const message = error instanceof Error ? error.message : "";
    const word = /^(?:connect |getaddrinfo )?([A-Z_]{3,20})\b/.exec(message)?.[1];
    const hint =
      error instanceof DatabaseError
        ? ": cannot select the database in --from; check the database number, and that the Redis user has the +select permission"
        : "";
    super(
      `Cannot read from the source Redis: ${word ?? "the connection failed or timed out"}${hint}`,
    );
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
        cursors = yield* walkNode(node, wanted, cursors);
      }
    } catch (error) {
      throw new ForeignRedisError(error);
    }
  }

  close(): void {
    this.#client.disconnect();
  }
}

async function* walkNode(
  node: Redis,
  wanted: ForeignKeys,
  from: Cursors,
): AsyncGenerator<ForeignPage, Cursors> {
  let cursors = from;
  const reader = new RecordReader(node, wanted);
  try {
    // Asked at each step: the driver may have connected to another one meanwhile.
    for (let run = await runOf(node); cursors[run] !== "0"; run = await runOf(node)) {
      // After a failover, the reader may still be connected to the former primary.
      if (cursors[run] === undefined) reader.close();
      const [cursor, keys] = await node.scanBuffer(cursors[run] ?? "0", "COUNT", PAGE_KEYS);
      for await (const read of reader.read(keys)) yield { ...read, keys: 0, cursors: undefined };
      cursors = { ...cursors, [run]: cursor.toString() };
      yield { records: [], keys: keys.length, cursors };
    }
    return cursors;
  } finally {
    reader.close();
  }
}

async function runOf(node: Redis): Promise<string> {
  const { host = "", port = 0 } = node.options;
  return /^run_id:(\w+)/m.exec(await node.info("server"))?.[1] ?? `${host}:${port}`;
}
