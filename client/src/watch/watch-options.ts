import type { RevocationGap } from "../base/event.js";
import { callback, signal, text } from "../options/kinds.js";
import type { Shape } from "../options/read-options.js";

/** The options of {@link SessionClient.watch}. */
export interface WatchOptions {
  /**
   * The `checkpoint` of the last event that was handled. Without it, the watch starts at the end of
   * the log.
   */
  readonly checkpoint?: string | undefined;
  /** Ends the iteration, without an error. */
  readonly signal?: AbortSignal | undefined;
}

/** The validators for the options of `watch`. */
export const WATCH: Shape<WatchOptions> = { checkpoint: text, signal };

/** The options of {@link SessionClient.onRevoked}. */
export interface OnRevokedOptions {
  /**
   * Called when the listener may have missed revocations. Validate the sessions that you rely on
   * again. One outage can cause several calls.
   */
  readonly onGap?: (gap: RevocationGap) => void;
}

/** The validators for the options of `onRevoked`. */
export const ON_REVOKED: Shape<OnRevokedOptions> = { onGap: callback() };
