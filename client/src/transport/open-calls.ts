/**
 * Tracks the calls in flight, so that closing the client can cancel them. Each holds a timer and a
 * socket.
 */
export class OpenCalls {
  readonly #ends = new Set<() => void>();
  #isClosed = false;

  /** True once `endAll` has been called. No further calls may be sent. */
  get isClosed(): boolean {
    return this.#isClosed;
  }

  /** Registers a call in flight with the function that cancels it. */
  add(end: () => void): void {
    this.#ends.add(end);
  }

  /** Removes a call that has ended. */
  delete(end: () => void): void {
    this.#ends.delete(end);
  }

  /** Cancels all calls in flight. */
  endAll(): void {
    this.#isClosed = true;
    for (const end of [...this.#ends]) end();
  }
}
