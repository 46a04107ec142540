import { errorClassOf } from "../base/errors.js";
import type { Logger } from "../base/logger.js";
import { callService } from "./tracing/background.js";

type Listener<Event> = (event: Event) => unknown;

/**
 * The listeners registered with one method. A failing listener cannot stop the cache from applying
 * events.
 */
export class Listeners<Event> {
  readonly #method: string;
  readonly #listeners = new Set<{ readonly listener: Listener<Event> }>();
  readonly #logger: Logger | undefined;

  constructor(
    method: "onRevoked" | "onGap" | "onEnded" | "onAttributes",
    logger: Logger | undefined,
  ) {
    this.#method = method;
    this.#logger = logger;
  }

  get count(): number {
    return this.#listeners.size;
  }

  /** Adds a listener and returns the function that removes it. */
  add(listener: Listener<Event>): () => void {
    // Wrap the function, so that adding it twice creates two independent subscriptions.
    const subscription = { listener };
    this.#listeners.add(subscription);
    return () => {
      this.#listeners.delete(subscription);
    };
  }

  notify(event: Event): void {
    for (const { listener } of this.#listeners) {
      try {
        const returned = callService(() => listener(event));
        // An async listener fails by rejecting instead of throwing.
        if (returned !== undefined) Promise.resolve(returned).catch(this.#onFailed);
      } catch (thrown) {
        this.#onFailed(thrown);
      }
    }
  }

  clear(): void {
    this.#listeners.clear();
  }

  readonly #onFailed = (thrown: unknown): void => {
    this.#logger?.warn(
      `an ${this.#method} listener threw or rejected; the error is ignored and other listeners still run`,
      { error: errorClassOf(thrown) },
    );
  };
}
