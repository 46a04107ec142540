/**
 * Runs asynchronous tasks with the same key one at a time, in the order of submission. A key uses
 * no memory once its tasks have finished.
 */
export class KeyedMutex {
  readonly #last = new Map<string, Promise<void>>();

  /**
   * The number of keys with a running or queued task.
   *
   * @internal Tests use it to check that no key is leaked.
   */
  get size(): number {
    return this.#last.size;
  }

  /** Runs `work` after all earlier tasks with the same key have settled. */
  async runExclusive<Result>(key: string, work: () => Promise<Result>): Promise<Result> {
    const result = (this.#last.get(key) ?? Promise.resolve()).then(work);
    const settled = result.then(ignore, ignore);
    this.#last.set(key, settled);
    try {
      return await result;
    } finally {
      if (this.#last.get(key) === settled) this.#last.delete(key);
    }
  }
}

function ignore(): void {
  // The caller of `runExclusive` receives the result or the error.
}
