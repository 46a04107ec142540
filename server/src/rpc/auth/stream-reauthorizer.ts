/**
 * Ends open streams when their caller's permissions change.
 *
 * A call is authorized once, when it starts. That is enough for a short unary call, but a stream
 * lasts half an hour. Without a recheck, a caller that was removed from the configuration would
 * keep receiving events. A caller that gained a tenant would be told that it is up to date although
 * that tenant's events had been filtered out.
 */
export class StreamReauthorizer {
  readonly #open = new Set<() => void>();

  /**
   * Runs `serve`, and calls `reauthorize` on every `recheck`. If `reauthorize` throws, the returned
   * promise rejects with that error.
   */
  async run<T>(reauthorize: () => void, serve: () => Promise<T>): Promise<T> {
    const { promise: accessLost, reject } = Promise.withResolvers<never>();
    function check(): void {
      try {
        reauthorize();
      } catch (error) {
        reject(error);
      }
    }
    this.#open.add(check);
    try {
      return await Promise.race([serve(), accessLost]);
    } finally {
      this.#open.delete(check);
    }
  }

  /** Authorizes every open stream again. */
  recheck(): void {
    for (const check of [...this.#open]) check();
  }
}
