/**
 * Copies bytes that will be kept for long. A small Buffer is a slice of a 64 KiB slab of Node's
 * pool, or of a request, and would keep all of that alive.
 */
export function unpooled(bytes: Uint8Array): Buffer {
  const copy = Buffer.allocUnsafeSlow(bytes.length);
  copy.set(bytes);
  return copy;
}
