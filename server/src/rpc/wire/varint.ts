/** Writes an integer from 0 to 2^53 as a protobuf varint and returns the offset after it. */
export function putVarint(bytes: Buffer, start: number, value: number): number {
  let at = start;
  let rest = value;
  while (rest > 127) {
    // `&` is safe above 32 bits because it needs only the low bits, but a shift is not, so divide
    // instead. `%` would be slow for large numbers.
    bytes[at] = (rest & 127) | 128;
    rest = Math.floor(rest / 128);
    at += 1;
  }
  bytes[at] = rest;
  return at + 1;
}

/** Returns the number of bytes that `putVarint` writes for a value. */
export function varintBytes(value: number): number {
  let bytes = 1;
  for (let rest = value; rest > 127; rest = Math.floor(rest / 128)) bytes += 1;
  return bytes;
}
