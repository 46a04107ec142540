const ALPHABET = "0123456789ABCDEFGHIJKLMNOPQRSTUVWXYZabcdefghijklmnopqrstuvwxyz";

/**
 * Counts the bits that are 1 in some of the samples and 0 in others. Of random samples every bit
 * is: with 64 of them, one in 2^55 runs would find less of 256 bits.
 */
export function changingBits(samples: readonly Buffer[]): number {
  const [first = Buffer.alloc(0)] = samples;
  let count = 0;
  for (let index = 0; index < first.length * 8; index += 1) {
    const bits = new Set(samples.map((sample) => ((sample[index >> 3] ?? 0) >> (index & 7)) & 1));
    if (bits.size === 2) count += 1;
  }
  return count;
}

/** Reads the 43 base62 characters of a token's secret back as its 32 bytes. */
export function secretBytes(secret: string): Buffer {
  let value = 0n;
  for (const character of secret) value = value * 62n + BigInt(ALPHABET.indexOf(character));
  return Buffer.from(value.toString(16).padStart(64, "0"), "hex");
}
