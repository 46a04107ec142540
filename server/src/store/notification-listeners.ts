/** The listeners to notify when a partition probably has new events. */
export class NotificationListeners {
  readonly #listeners = new Set<(partition: number) => void>();

  /** True if there are no listeners. */
  get isEmpty(): boolean {
    return this.#listeners.size === 0;
  }

  /** Adds a listener. Returns the function that removes it again. */
  add(listener: (partition: number) => void): () => void {
    // Wrapped, so that the same function subscribed twice is two subscriptions.
    function subscription(partition: number): void {
      listener(partition);
    }
    this.#listeners.add(subscription);
    return () => {
      this.#listeners.delete(subscription);
    };
  }

  /** Calls every listener with the partition. */
  notify(partition: number): void {
    for (const listener of this.#listeners) {
      listener(partition);
    }
  }

  /** Removes every listener. */
  clear(): void {
    this.#listeners.clear();
  }
}
