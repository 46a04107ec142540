import { signal } from "./kinds.js";
import type { Shape } from "./read-options.js";

/** The options of {@link SessionClient.ready}. */
export interface ReadyOptions {
  /**
   * Stops the wait, which then rejects with the reason `cancelled`. By default, there is no time
   * limit.
   */
  readonly signal?: AbortSignal;
}

/** The validators for the options of `ready`. */
export const READY: Shape<ReadyOptions> = { signal };
