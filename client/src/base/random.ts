import { randomBytes, randomUUID } from "node:crypto";

/** The SDK's source of randomness. Tests can supply their own to get repeatable results. */
export interface Randomness {
  /** Returns a uniformly distributed number in [0, 1). It is used only for jitter. */
  fraction(): number;
  /** Returns a unique idempotency key of at most 64 printable ASCII characters. */
  requestId(): string;
  /** Returns 32 cryptographically secure random bytes. */
  secret(): Buffer;
}

export const systemRandomness: Randomness = {
  fraction: () => Math.random(),
  requestId: () => randomUUID(),
  secret: () => randomBytes(32),
};
