import { errorClassOf } from "../base/errors.ts";
import type { Logger } from "../base/logger.ts";
import { callService } from "../tracing/background.ts";

type Listener<Event> = (event: Event) => unknown;

/** Wraps a listener so that its failures are logged, and cannot stop the cache from applying events. */
export function guardListener<Event>(
  method: string,
  listener: Listener<Event>,
  logger: Logger | undefined,
): (event: Event) => void {
  function onFailed(thrown: unknown): void {
    logger?.warn(
      `an ${method} listener threw or rejected; the error is ignored and other listeners still run`,
      { error: errorClassOf(thrown) },
    );
  }
  return (event) => {
    try {
      const returned = callService(() => listener(event));
      // An async listener fails by rejecting instead of throwing.
      if (returned !== undefined) Promise.resolve(returned).catch(onFailed);
    } catch (thrown) {
      onFailed(thrown);
    }
  };
}

/** The listeners registered with one method. */
export class Listeners<Event> {
  readonly #method: string;
  readonly #listeners = new Set<(event: Event) => void>();
  readonly #logger: Logger | undefined;

  constructor(method: "onRevoked" | "onGap" | "onEnded", logger: Logger | undefined) {
    this.#method = method;
    this.#logger = logger;
  }

  get count(): number {
    return this.#listeners.size;
  }

  /** Adds a listener and returns the function that removes it. */
  add(listener: Listener<Event>): () => void {
    // Each wrapper is new, so adding a function twice creates two independent subscriptions.
    const guarded = guardListener(this.#method, listener, this.#logger);
    this.#listeners.add(guarded);
    return () => {
      this.#listeners.delete(guarded);
    };
  }

  notify(event: Event): void {
    for (const listener of this.#listeners) listener(event);
  }

  clear(): void {
    this.#listeners.clear();
  }
}
