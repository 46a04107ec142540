// Passes a response's body through a second stream, which an adapter can end.

import { getEventListeners } from "node:events";

import { systemClock } from "../base/clock.ts";
import { FAREWELL_MESSAGES_MAX } from "./follow-stream.ts";
import { FAREWELL_MS } from "./node-closing.ts";
import type { SessionRefusal } from "./refusal.ts";

/** A stream that forwards the chunks of a body as the server reads them. */
export class RelayedBody {
  readonly stream: ReadableStream<Uint8Array>;
  readonly reader: ReadableStreamDefaultReader<Uint8Array>;
  #output!: ReadableStreamDefaultController<Uint8Array>;
  #isDone = false;

  constructor(body: ReadableStream<Uint8Array>) {
    this.reader = body.getReader();
    this.stream = new ReadableStream<Uint8Array>({
      start: (output) => void (this.#output = output),
      pull: this.#forward.bind(this),
      cancel: (reason) => {
        this.#isDone = true;
        return this.reader.cancel(reason);
      },
    });
  }

  /** Ends the stream, and notifies the handler as a server does when its client has left. */
  close(request: Request, refusal: SessionRefusal): void {
    if (this.#isDone) return;
    this.#finish();
    abortSignalOf(request, refusal);
    this.reader.cancel(refusal).catch(() => undefined);
  }

  /** Like `close`, but first takes the handler's last chunks, even if the server is not reading. */
  closeAfterFarewell(request: Request, refusal: SessionRefusal): void {
    systemClock.setTimer(FAREWELL_MS, this.close.bind(this, request, refusal));
    for (let count = 0; count < FAREWELL_MESSAGES_MAX; count += 1)
      this.#forward().catch(this.#output.error.bind(this.#output));
  }

  async #forward(): Promise<void> {
    const { done, value } = await this.reader.read();
    if (this.#isDone) return;
    if (done) this.#finish();
    else this.#output.enqueue(value);
  }

  #finish(): void {
    this.#isDone = true;
    this.#output.close();
  }
}

/**
 * Many handlers stop their timers only when the request's signal aborts, and their next `enqueue`
 * would throw outside any promise. A server does not abort the signal of a response that has ended,
 * and no API can, so this imitates it.
 */
export function abortSignalOf({ signal }: Request, reason: SessionRefusal): void {
  if (signal.aborted) return;
  Object.defineProperties(signal, { aborted: { value: true }, reason: { value: reason } });
  signal.dispatchEvent(new Event("abort"));
  // The server may still abort the signal, and a listener expects only one event.
  for (const listener of getEventListeners(signal, "abort"))
    signal.removeEventListener("abort", listener as () => void);
}
