import type { ServerWritableStream } from "@grpc/grpc-js";

import type { WatchSink } from "../../revocations/stream/watcher-types.ts";
import { type CallStream, http2StreamOf, isObject } from "../../transport/internals/grpc-call.ts";

/**
 * Writes to a grpc-js stream, one message at a time.
 *
 * The write callback is the only sign that the client is reading, and grpc-js never calls it after
 * a cancellation. Each write therefore settles on whichever comes first: the callback, the end of
 * the call, or `release`.
 */
export class CallSink<Request, Response> implements WatchSink {
  readonly #call: ServerWritableStream<Request, Response | Buffer>;
  readonly #transport: CallStream | undefined;
  #isOver = false;
  #resolveWrite: ((isWritten: boolean) => void) | undefined;

  constructor(call: ServerWritableStream<Request, Response | Buffer>) {
    this.#call = call;
    this.#transport = http2StreamOf(call);
    for (const end of ["cancelled", "close", "error"]) {
      call.once(end, () => {
        this.release();
      });
    }
  }

  get isRetiring(): boolean {
    const connection = this.#transport?.session;
    return isObject(connection) && Reflect.get(connection, "closed") === true;
  }

  async write(message: Uint8Array): Promise<boolean> {
    if (this.#isOver || this.#call.cancelled) {
      return false;
    }
    return await new Promise<boolean>((resolve) => {
      this.#resolveWrite = resolve;
      const bytes = Buffer.from(message.buffer, message.byteOffset, message.byteLength);
      this.#call.write(bytes, (error: Error | null | undefined) => {
        resolve(error === null || error === undefined);
      });
    });
  }

  /** Resolves the pending write with false and makes all later writes return false. */
  release(): void {
    this.#isOver = true;
    this.#resolveWrite?.(false);
  }
}
