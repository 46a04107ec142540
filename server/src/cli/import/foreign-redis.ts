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
 * The SCAN cursor of each node whose scan has started, or "0" if it has finished. Nodes are
 * identified by `run_id`, because a cursor is invalid after a restart or on a Redis replica.
 */
type Cursors = Readonly<Record<string, string>>;

/** One page of a scan of the source Redis. */
export interface ForeignPage extends ReadRecords {
  /** The number of keys scanned, whether or not they are sessions. */
  readonly keys: number;
  /** Where to resume after this page. Undefined if more records of the same SCAN step follow. */
  readonly cursors: Cursors | undefined;
}

/**
 * An error from the source Redis. It includes only the first word of the driver's message, because
 * the rest may contain a key, which is a credential.
 */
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

/**
 * The COUNT of each SCAN. It is small, because the source Redis is serving users and records become
 * stale while they wait to be imported.
 */
const PAGE_KEYS = 120;

const COMMAND_TIMEOUT_MS = 10_000;

/** A read-only client for the source Redis. Every failure is a `ForeignRedisError`. */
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

  /** Connects, and returns the total number of keys. */
  async open(): Promise<number> {
    try {
      const signal = AbortSignal.timeout(CONNECT_TIMEOUT_MS + COMMAND_TIMEOUT_MS);
      // The timeout is needed because the driver retries Sentinels indefinitely.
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

  /** Scans all sessions. A session that exists throughout the scan is returned at least once. */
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
    // Read the `run_id` at each step, because the driver may have reconnected to another server.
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
