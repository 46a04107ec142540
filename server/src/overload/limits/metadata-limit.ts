import { RpcError } from "../../calls/status.ts";

/**
 * The HTTP/2 header list size that is advertised to peers, in bytes. HTTP/2 adds 32 bytes per
 * header to its name and value. This size fits the maximum metadata spread over Node's maximum of
 * 128 headers, so most calls that exceed the metadata limit still receive a gRPC status. A client
 * that honours the setting fails a larger call locally.
 */
export const HEADER_LIST_BYTES_MAX = 16 * 1024;

/** Rejects calls with oversized metadata, which could be used to exhaust memory (S-40). */
export class MetadataLimit {
  readonly #bytesMax: number;
  #refused = 0;

  constructor(bytesMax: number) {
    this.#bytesMax = bytesMax;
  }

  /** The number of calls that were refused. */
  get refused(): number {
    return this.#refused;
  }

  /** Throws OVERLOADED if the headers are too large. `headers` alternates names and values. */
  check(headers: readonly string[]): void {
    let bytes = 0;
    for (const text of headers) bytes += text.length;
    if (bytes > this.#bytesMax) {
      this.#refused += 1;
      throw new RpcError(
        "OVERLOADED",
        `The request metadata has ${bytes} bytes, but metadata_bytes_max allows ` +
          `${this.#bytesMax}; send less metadata`,
      );
    }
  }
}
