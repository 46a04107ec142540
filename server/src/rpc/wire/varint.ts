/** Writes a whole number from 0 to 2^53 as a varint of protobuf, and returns the offset behind it. */
export function putVarint(bytes: Buffer, start: number, value: number): number {
  let at = start;
  let rest = value;
  while (rest > 127) {
    // The lowest bits survive the cut to 32, a shift would not. And `%` of a large number is slow.
    bytes[at] = (rest & 127) | 128;
    rest = Math.floor(rest / 128);
    at += 1;
  }
  bytes[at] = rest;
  return at + 1;
}

/** Computes the bytes that `putVarint` writes. */
export function varintBytes(value: number): number {
  let bytes = 1;
  for (let rest = value; rest > 127; rest = Math.floor(rest / 128)) bytes += 1;
  return bytes;
}
