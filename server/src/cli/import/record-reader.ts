import { isUtf8 } from "node:buffer";
import { once } from "node:events";

import type { Redis } from "ioredis";

import { systemClock } from "../../base/clock.js";
import { requireDatabase } from "../../store/redis/link/database.js";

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

/** The result of reading some keys. */
export interface ReadRecords {
  readonly records: readonly ForeignRecord[];
  /** The reason for each key that was refused. */
  readonly refusals?: readonly string[];
}

/** The largest string, or the largest sum of a hash's field names and values. */
const RECORD_BYTES_MAX = 4_194_304;

/** The most that one read may bring. It allows for the overhead of Redis and its protocol. */
const READ_BYTES_MAX = 2 * RECORD_BYTES_MAX;

const CONNECT_DEADLINE_MS = 12_000;

const TOO_LARGE = `the value has more than ${RECORD_BYTES_MAX} bytes; redis-cli --memkeys finds such keys`;

/** A record, the reason for a refusal, or undefined for a key that is gone or of another type. */
type Outcome = ForeignRecord | string | undefined;

/**
 * Reads the sessions of one Redis node with bounded memory.
 *
 * It asks for the size of each key first. The Redis user may lack those commands, and a value may
 * grow meanwhile, so it also has a connection of its own, which it drops if a reply is too long.
 */
export class RecordReader {
  readonly #node: Redis;
  readonly #wanted: ForeignKeys;
  #connection: Redis | undefined;
  #canMeasure = true;

  constructor(node: Redis, wanted: ForeignKeys) {
    this.#node = node;
    this.#wanted = wanted;
  }

  /** Yields the sessions among some keys, a few megabytes at a time. */
  async *read(keys: readonly Buffer[]): AsyncGenerator<ReadRecords> {
    const prefix = Buffer.from(this.#wanted.prefix);
    const sessions = keys.filter((key) => key.subarray(0, prefix.length).equals(prefix));
    const sizes = await Promise.all(sessions.map(async (key) => await this.#measure(key)));
    let outcomes: Outcome[] = sizes.filter((size) => size > READ_BYTES_MAX).map(() => TOO_LARGE);
    let bytes = 0;
    for (const group of inGroups(sessions, sizes)) {
      const fetched = await this.#fetchWithinLimit(group);
      outcomes.push(...fetched);
      for (const outcome of fetched) bytes += typeof outcome === "object" ? sizeOf(outcome) : 0;
      if (bytes < RECORD_BYTES_MAX) continue;
      yield sorted(outcomes);
      [outcomes, bytes] = [[], 0];
    }
    yield sorted(outcomes);
  }

  /** Closes the connection. The next read opens another. */
  close(): void {
    this.#connection?.disconnect();
    this.#connection = undefined;
  }

  /** Returns the approximate size of a key. An unknown size is the largest, to be read alone. */
  async #measure(key: Buffer): Promise<number> {
    if (!this.#canMeasure) return READ_BYTES_MAX;
    const node = this.#node;
    try {
      if (this.#wanted.type === "string") return await node.strlen(key);
      // HLEN fails for a key of another type.
      const [, bytes] = await Promise.all([
        node.hlen(key),
        node.memory("USAGE", key, "SAMPLES", 0),
      ]);
      return bytes ?? 0;
    } catch (error) {
      if (isOtherType(error)) return 0;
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
    // A value has grown since it was measured, and only reading each alone shows which.
    const outcomes: Outcome[] = [];
    for (const key of keys) outcomes.push(...(await this.#fetchWithinLimit([key])));
    return outcomes;
  }

  async #fetch(connection: Redis, key: Buffer): Promise<Outcome> {
    const { prefix, type } = this.#wanted;
    const askedAtMs = systemClock.wallMs();
    const read = type === "hash" ? connection.hgetallBuffer(key) : connection.getBuffer(key);
    const [value, ttlMs] = await Promise.all([read.catch(passOverOtherType), connection.pttl(key)]);
    if (value === null || ttlMs < -1) return undefined;
    if (!isUtf8(key)) return "the key is not valid UTF-8";
    const expiresAtMs = ttlMs === -1 ? undefined : askedAtMs + ttlMs;
    const record = { id: key.toString().slice(prefix.length), value, expiresAtMs };
    return sizeOf(record) > RECORD_BYTES_MAX ? TOO_LARGE : record;
  }

  async #connect(): Promise<Redis> {
    if (this.#connection?.status === "ready") return this.#connection;
    this.close();
    const connection = this.#node.duplicate({
      lazyConnect: true,
      retryStrategy: () => null,
      sentinelRetryStrategy: () => null,
      reconnectOnError: null,
    });
    this.#connection = connection;
    requireDatabase(connection, connection.options.db ?? 0);
    // A failure reaches the caller through the commands that it ends.
    connection.on("error", () => undefined);
    const signal = AbortSignal.timeout(CONNECT_DEADLINE_MS);
    await Promise.all([once(connection, "ready", { signal }), connection.connect()]);
    return connection;
  }
}

/** Splits keys into groups that are read together, and leaves out those that are too large. */
function* inGroups(keys: readonly Buffer[], sizes: readonly number[]): Generator<Buffer[]> {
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

function sorted(outcomes: readonly Outcome[]): ReadRecords {
  return {
    records: outcomes.filter((outcome) => typeof outcome === "object"),
    refusals: outcomes.filter((outcome) => typeof outcome === "string"),
  };
}

function sizeOf({ value }: ForeignRecord): number {
  if (Buffer.isBuffer(value)) return value.length;
  return Object.entries(value).reduce((sum, [name, field]) => sum + name.length + field.length, 0);
}

function isOtherType(error: unknown): boolean {
  return error instanceof Error && error.message.startsWith("WRONGTYPE");
}

function passOverOtherType(error: unknown): null {
  if (isOtherType(error)) return null;
  throw error;
}
