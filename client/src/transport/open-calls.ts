/**
 * The calls on their way. They are ended when the client closes, because each
 * holds a timer and a socket.
 */
export class OpenCalls {
  readonly #ends = new Set<() => void>();
  #isClosed = false;

  /** True once `endAll` was called: nothing may be sent any more. */
  get isClosed(): boolean {
    return this.#isClosed;
  }

  /** Adds a call that was sent; `end` ends it. */
  add(end: () => void): void {
    this.#ends.add(end);
  }

  /** Removes a call that has ended. */
  delete(end: () => void): void {
    this.#ends.delete(end);
  }

  /** Ends every call that was added and not deleted. */
  endAll(): void {
    this.#isClosed = true;
    for (const end of [...this.#ends]) end();
  }
}
