/** The size of a request is recorded only if it is at least this many bytes. */
const LARGE_BYTES = 4096;

const sizes = new WeakMap<object, number>();

/** Records the uncompressed size of a decoded request, which contributes to its weight. */
export function recordRequestSize(request: unknown, bytes: number): void {
  if (bytes >= LARGE_BYTES && typeof request === "object" && request !== null) {
    sizes.set(request, bytes);
  }
}

/** Returns a request's uncompressed size in bytes, or 0 if it was smaller than 4 KiB. */
export function requestSize(request: object): number {
  return sizes.get(request) ?? 0;
}
