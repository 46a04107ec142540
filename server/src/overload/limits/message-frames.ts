/** The length of a gRPC message's prefix: a compression flag and a 32-bit length. */
const PREFIX_BYTES = 5;

/** Follows the boundaries of gRPC messages in the bytes of a stream. */
export class MessageFrames {
  /** The bytes received of the current message, including its prefix. It is 0 between messages. */
  partialBytes = 0;
  #length = 0;

  /** Advances over the next chunk of the stream. */
  read(chunk: Buffer): void {
    let at = 0;
    while (at < chunk.length) {
      let step = 1;
      if (this.partialBytes === 0) this.#length = 0;
      else if (this.partialBytes < PREFIX_BYTES)
        this.#length = this.#length * 256 + (chunk[at] ?? 0);
      else step = Math.min(chunk.length - at, PREFIX_BYTES + this.#length - this.partialBytes);
      at += step;
      this.partialBytes += step;
      if (this.partialBytes === PREFIX_BYTES + this.#length) this.partialBytes = 0;
    }
  }
}
