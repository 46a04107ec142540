import { setMaxListeners } from "node:events";

import type { RevocationGap } from "../base/event.js";
import type { ValidationReply } from "../base/session.js";
import type { ValidationCache } from "../cache/validation-cache.js";
import { callback, signal, text } from "../options/option-validators.js";
import { readOptions, type Schema } from "../options/read-options.js";
import { parseCheckpoint } from "./checkpoint.js";
import { LogCursor } from "./log-cursor.js";
import type { ReaderContext } from "./log-reader.js";
import { recordValid } from "./session-effect.js";
import type { WatchEvent } from "./watch-event.js";
import { Watcher } from "./watcher.js";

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

export const WATCH: Schema<WatchOptions> = { checkpoint: text, signal };

/** The options of {@link SessionClient.onRevoked}. */
export interface OnRevokedOptions {
  /**
   * Called when the listener may have missed revocations. Validate the sessions that you rely on
   * again. One outage can cause several calls.
   */
  readonly onGap?: (gap: RevocationGap) => void;
}

export const ON_REVOKED: Schema<OnRevokedOptions> = { onGap: callback() };

/** Implements `watch` for one client. */
export class Watchers {
  readonly #context: ReaderContext;
  readonly #cache: ValidationCache;
  readonly #closing = new AbortController();
  #isUsed = false;

  constructor(context: ReaderContext, cache: ValidationCache) {
    this.#context = context;
    this.#cache = cache;
    setMaxListeners(Infinity, this.#closing.signal);
  }

  /** Creates an iterator. An empty `tenantIds` means all of the caller's tenants. */
  watch(tenantIds: readonly string[], options: WatchOptions): AsyncIterableIterator<WatchEvent> {
    const { checkpoint, signal } = readOptions(options, WATCH);
    const from = checkpoint === undefined ? undefined : parseCheckpoint(checkpoint);
    if (!this.#isUsed) {
      for (const { snapshot } of this.#cache.entries())
        recordValid(snapshot.session, snapshot.asOf);
      this.#isUsed = true;
    }
    const signals = [this.#closing.signal, ...(signal === undefined ? [] : [signal])];
    return new Watcher(this.#context, new LogCursor(tenantIds, from), signals);
  }

  /** Records a validation for `effectOnSession`. A client that never watches is spared the cost. */
  onResponse({ outcome, session, asOf }: ValidationReply): void {
    if (this.#isUsed && outcome === "valid" && session && asOf) recordValid(session, asOf);
  }

  /** Ends all iterators, including those that are created later. */
  close(): void {
    this.#closing.abort();
  }
}
