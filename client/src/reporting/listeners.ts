import { errorClassOf } from "../base/errors.js";
import type { Logger } from "../base/logger.js";

type Listener<Event> = (event: Event) => unknown;

/** The listeners of one method. None of them can keep the cache from applying the next event. */
export class Listeners<Event> {
  readonly #method: string;
  readonly #listeners = new Set<{ readonly listener: Listener<Event> }>();
  readonly #logger: Logger | undefined;

  constructor(method: "onRevoked" | "onEnded", logger: Logger | undefined) {
    this.#method = method;
    this.#logger = logger;
  }

  get count(): number {
    return this.#listeners.size;
  }

  /** Adds one, and returns the function that removes it. */
  add(listener: Listener<Event>): () => void {
    // A function passed twice is two subscriptions: each has its own end.
    const own = { listener };
    this.#listeners.add(own);
    return () => {
      this.#listeners.delete(own);
    };
  }

  notify(event: Event): void {
    for (const { listener } of this.#listeners) {
      try {
        const returned = listener(event);
        // An async function is a listener as well, and its mistake a rejection.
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
