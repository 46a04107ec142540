import { RpcError } from "../wire/status.js";

/**
 * The largest list of headers that peers are told to send, in bytes as HTTP/2 counts them: 32
 * for each beside its name and value. It has room for metadata at its bound in as many headers
 * as Node takes, 128, so that what is above the bound is mostly answered with a status. A
 * client that keeps to the list says so itself, at once.
 */
export const HEADER_LIST_BYTES_MAX = 16 * 1024;

/** Refuses calls whose metadata is larger than a caller needs: it is a flood (S-40). */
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

  /** Throws OVERLOADED where there is more. `headers` are names and values in turn. */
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
