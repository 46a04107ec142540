import type { Redis } from "ioredis";

import { connectOnce, UnreachablePrimaryError } from "../../store/redis/connection/connect-once.ts";
import { createPlainClient } from "../../store/redis/connection/create-client.ts";
import { DatabaseError } from "../../store/redis/connection/database.ts";
import { explainFailure, failureReason } from "../../store/redis/connection/failure-reason.ts";
import type { RedisCredentials } from "../../store/redis/connection/login.ts";
import type { RedisTarget } from "../../store/redis/connection/redis-url.ts";
import { primariesOf, type ScriptClient } from "../../store/redis/scripts/script-loader.ts";
import { type KeyFilter, type RecordBatch, RecordReader } from "./record-reader.ts";

/**
 * The SCAN cursor of each node whose scan has started, or "0" if it has finished. Nodes are
 * identified by `run_id`, because a cursor is invalid after a restart or on a Redis replica.
 */
type Cursors = Readonly<Record<string, string>>;

/** One page of a scan of the source Redis. */
export interface ForeignPage extends RecordBatch {
  /** The number of keys scanned, whether or not they are sessions. */
  readonly keys: number;
  /** Where to resume after this page. Undefined if more records of the same SCAN step follow. */
  readonly cursors: Cursors | undefined;
}

/**
 * An error from the source Redis. It includes only the reason code of the driver's error, because
 * the rest may contain a key, which is a credential.
 */
export class ForeignRedisError extends Error {
  override readonly name = "ForeignRedisError";

  constructor(error: unknown) {
    const reason = failureReason(error);
    const meaning =
      error instanceof DatabaseError
        ? "cannot select the database in --from; check the database number, and that the Redis user has the +select permission"
        : replaceVariablesWithFlags(explainFailure(error));
    const node = error instanceof UnreachablePrimaryError ? `cannot ${error.attempt}: ` : "";
    super(`Cannot read from the source Redis: ${node}${reason}: ${meaning}`);
  }
}

/** Replaces each of the authority's Redis variables in a message with the matching `--from` flag. */
export function replaceVariablesWithFlags(message: string): string {
  return message.replaceAll(/COATCHECK_REDIS(?:_URL|(\w+))/g, (_, rest: string | undefined) => {
    return `--from${(rest ?? "").toLowerCase().replaceAll("_", "-")}`;
  });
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

  constructor(target: RedisTarget, credentials: () => RedisCredentials) {
    this.#client = createPlainClient(target, {
      name: "import",
      commandTimeoutMs: COMMAND_TIMEOUT_MS,
      credentials,
    });
  }

  /** Connects, and returns the total number of keys. */
  async open(): Promise<number> {
    try {
      await connectOnce(this.#client);
      let keys = 0;
      for (const node of primariesOf(this.#client)) keys += await node.dbsize();
      return keys;
    } catch (error) {
      throw new ForeignRedisError(error);
    }
  }

  /** Scans all sessions. A session that exists throughout the scan is returned at least once. */
  async *scan(keyFilter: KeyFilter, from: Cursors): AsyncGenerator<ForeignPage> {
    let cursors = from;
    try {
      for (const node of primariesOf(this.#client)) {
        cursors = yield* scanNode(node, keyFilter, cursors);
      }
    } catch (error) {
      throw new ForeignRedisError(error);
    }
  }

  close(): void {
    this.#client.disconnect();
  }
}

async function* scanNode(
  node: Redis,
  keyFilter: KeyFilter,
  from: Cursors,
): AsyncGenerator<ForeignPage, Cursors> {
  let cursors = from;
  const reader = new RecordReader(node, keyFilter);
  try {
    // Read the `run_id` at each step, because the driver may have reconnected to another server.
    for (let runId = await readRunId(node); cursors[runId] !== "0"; runId = await readRunId(node)) {
      // After a failover, the reader may still be connected to the former primary.
      if (cursors[runId] === undefined) reader.close();
      const [cursor, keys] = await node.scanBuffer(cursors[runId] ?? "0", "COUNT", PAGE_KEYS);
      for await (const read of reader.read(keys)) yield { ...read, keys: 0, cursors: undefined };
      cursors = { ...cursors, [runId]: cursor.toString() };
      yield { records: [], keys: keys.length, cursors };
    }
    return cursors;
  } finally {
    reader.close();
  }
}

async function readRunId(node: Redis): Promise<string> {
  const { host = "", port = 0 } = node.options;
  return /^run_id:(\w+)/m.exec(await node.info("server"))?.[1] ?? `${host}:${port}`;
}
