import { randomFillSync, randomUUID } from "node:crypto";

/** The SDK's source of randomness. Tests can supply their own to get repeatable results. */
export interface Randomness {
  /** Returns a uniformly distributed number in [0, 1). It is used only for jitter. */
  fraction(): number;
  /** Returns a unique idempotency key of at most 64 printable ASCII characters. */
  requestId(): string;
  /** Returns 32 cryptographically secure random bytes. */
  secret(): Buffer;
}

/** Random bytes for many calls, because each call of the generator has a high fixed cost. */
const pool = Buffer.alloc(4_096);
let used = pool.length;

/** Returns up to 4,096 cryptographically secure random bytes. */
export function pooledRandomBytes(length: number): Buffer {
  if (used + length > pool.length) {
    randomFillSync(pool);
    used = 0;
  }
  used += length;
  // A copy, because a view would expose the neighbouring secrets through its `buffer`.
  const bytes = Buffer.alloc(length);
  pool.copy(bytes, 0, used - length, used);
  return bytes;
}

export const systemRandomness: Randomness = {
  fraction: () => Math.random(),
  requestId: () => randomUUID(),
  secret: () => pooledRandomBytes(32),
};
