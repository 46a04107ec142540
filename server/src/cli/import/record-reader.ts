import { isUtf8 } from "node:buffer";
import { once } from "node:events";

import type { Redis } from "ioredis";

import { systemClock } from "../../base/clock.ts";
import { requireDatabase } from "../../store/redis/connection/database.ts";

/** The key prefix and Redis type that identify sessions in the source store. */
export interface KeyFilter {
  readonly prefix: string;
  readonly type: "string" | "hash";
}

/** A session record as read from the source store. */
export interface ForeignRecord {
  /** The old session id, which is the key without its prefix. It is a secret. */
  readonly id: string;
  readonly value: Buffer | Readonly<Record<string, Buffer>>;
  /**
   * When the key expires, by this machine's clock. The estimate may be early but is never late.
   * Undefined if the key has no TTL.
   */
  readonly expiresAtMs: number | undefined;
}

export interface RecordBatch {
  readonly records: readonly ForeignRecord[];
  /** One message for each key that was rejected, giving the reason. */
  readonly refusals?: readonly string[];
}

/** The maximum size of a record: a string's length, or the total of a hash's names and values. */
const RECORD_BYTES_MAX = 4_194_304;

/**
 * The maximum bytes to receive per read. The margin covers Redis's memory and protocol overhead.
 */
const READ_BYTES_MAX = 2 * RECORD_BYTES_MAX;

const CONNECT_DEADLINE_MS = 12_000;

const TOO_LARGE = `the value has more than ${RECORD_BYTES_MAX} bytes; redis-cli --memkeys finds such keys`;

/**
 * The result for one key: a record, the reason why it was rejected, or undefined if the key no
 * longer exists or has another type.
 */
type Outcome = ForeignRecord | string | undefined;

/**
 * Reads the sessions of one Redis node with bounded memory.
 *
 * The reader checks each key's size before it fetches the value. The Redis user may lack permission
 * for that check, and a value may grow after it. The reader therefore uses a dedicated connection,
 * which it closes if a reply is too large.
 */
export class RecordReader {
  readonly #node: Redis;
  readonly #keyFilter: KeyFilter;
  #connection: Redis | undefined;
  #canMeasure = true;

  constructor(node: Redis, keyFilter: KeyFilter) {
    this.#node = node;
    this.#keyFilter = keyFilter;
  }

  /** Yields the sessions stored under `keys`, a few megabytes at a time. */
  async *read(keys: readonly Buffer[]): AsyncGenerator<RecordBatch> {
    const prefix = Buffer.from(this.#keyFilter.prefix);
    const sessions = keys.filter((key) => key.subarray(0, prefix.length).equals(prefix));
    const sizes = await Promise.all(sessions.map(async (key) => await this.#measure(key)));
    let outcomes: Outcome[] = sizes.filter((size) => size > READ_BYTES_MAX).map(() => TOO_LARGE);
    let bytes = 0;
    for (const group of groupBySize(sessions, sizes)) {
      const fetched = await this.#fetchWithinLimit(group);
      outcomes.push(...fetched);
      for (const outcome of fetched) bytes += typeof outcome === "object" ? sizeOf(outcome) : 0;
      if (bytes < RECORD_BYTES_MAX) continue;
      yield toBatch(outcomes);
      [outcomes, bytes] = [[], 0];
    }
    yield toBatch(outcomes);
  }

  /** Closes the connection. The next read opens another. */
  close(): void {
    this.#connection?.disconnect();
    this.#connection = undefined;
  }

  /**
   * Returns the approximate size of a key's value. If the size cannot be measured, returns the
   * maximum, so that the key is fetched on its own.
   */
  async #measure(key: Buffer): Promise<number> {
    if (!this.#canMeasure) return READ_BYTES_MAX;
    const node = this.#node;
    try {
      if (this.#keyFilter.type === "string") return await node.strlen(key);
      // HLEN fails for a key of another type.
      const [, bytes] = await Promise.all([
        node.hlen(key),
        node.memory("USAGE", key, "SAMPLES", 0),
      ]);
      return bytes ?? 0;
    } catch (error) {
      if (isWrongType(error)) return 0;
      if (!(error instanceof Error && /^(?:NOPERM|ERR)\b/.test(error.message))) throw error;
      this.#canMeasure = false;
      return READ_BYTES_MAX;
    }
  }

  async #fetchWithinLimit(keys: readonly Buffer[]): Promise<Outcome[]> {
    const connection = await this.#connect();
    const { stream } = connection;
    let received = 0;
    function count(chunk: Buffer): void {
      received += chunk.length;
      if (received > READ_BYTES_MAX) stream.destroy();
    }
    stream.on("data", count);
    try {
      return await Promise.all(keys.map(async (key) => await this.#fetch(connection, key)));
    } catch (error) {
      if (received <= READ_BYTES_MAX) throw error;
    } finally {
      stream.off("data", count);
      if (received > READ_BYTES_MAX) this.close();
    }
    if (keys.length === 1) return [TOO_LARGE];
    // A value has grown since it was measured. Fetch each key separately to find out which.
    const outcomes: Outcome[] = [];
    for (const key of keys) outcomes.push(...(await this.#fetchWithinLimit([key])));
    return outcomes;
  }

  async #fetch(connection: Redis, key: Buffer): Promise<Outcome> {
    const { prefix, type } = this.#keyFilter;
    const sentAtMs = systemClock.wallMs();
    const read = type === "hash" ? connection.hgetallBuffer(key) : connection.getBuffer(key);
    const [value, ttlMs] = await Promise.all([read.catch(ignoreWrongType), connection.pttl(key)]);
    if (value === null || ttlMs < -1) return undefined;
    if (!isUtf8(key)) return "the key is not valid UTF-8";
    const expiresAtMs = ttlMs === -1 ? undefined : sentAtMs + ttlMs;
    const record = { id: key.toString().slice(prefix.length), value, expiresAtMs };
    return sizeOf(record) > RECORD_BYTES_MAX ? TOO_LARGE : record;
  }

  async #connect(): Promise<Redis> {
    if (this.#connection?.status === "ready") return this.#connection;
    this.close();
    const connection = this.#node.duplicate({
      lazyConnect: true,
      retryStrategy: () => null,
      reconnectOnError: null,
    });
    this.#connection = connection;
    requireDatabase(connection, connection.options.db ?? 0);
    // The error event can be ignored, because a connection error also rejects the pending commands.
    connection.on("error", () => undefined);
    const signal = AbortSignal.timeout(CONNECT_DEADLINE_MS);
    await Promise.all([once(connection, "ready", { signal }), connection.connect()]);
    return connection;
  }
}

/** Splits keys into groups that are read together, and leaves out those that are too large. */
function* groupBySize(keys: readonly Buffer[], sizes: readonly number[]): Generator<Buffer[]> {
  let group: Buffer[] = [];
  let bytes = 0;
  for (const [index, key] of keys.entries()) {
    const size = sizes[index] ?? 0;
    if (size > READ_BYTES_MAX) continue;
    if (group.length > 0 && bytes + size > RECORD_BYTES_MAX) {
      yield group;
      [group, bytes] = [[], 0];
    }
    group.push(key);
    bytes += size;
  }
  if (group.length > 0) yield group;
}

function toBatch(outcomes: readonly Outcome[]): RecordBatch {
  return {
    records: outcomes.filter((outcome) => typeof outcome === "object"),
    refusals: outcomes.filter((outcome) => typeof outcome === "string"),
  };
}

function sizeOf({ value }: ForeignRecord): number {
  if (Buffer.isBuffer(value)) return value.length;
  return Object.entries(value).reduce((sum, [name, field]) => sum + name.length + field.length, 0);
}

function isWrongType(error: unknown): boolean {
  return error instanceof Error && error.message.startsWith("WRONGTYPE");
}

function ignoreWrongType(error: unknown): null {
  if (isWrongType(error)) return null;
  throw error;
}
