import { setMaxListeners } from "node:events";

import type { RevocationGap } from "../base/event.ts";
import type { ValidationReply } from "../base/session.ts";
import type { ValidationCache } from "../cache/validation-cache.ts";
import { callback, flag, signal, text } from "../options/option-validators.ts";
import { readOptions, type Schema } from "../options/read-options.ts";
import { parseCheckpoint } from "./checkpoint.ts";
import { ExpiryReader } from "./expiry-reader.ts";
import { LogCursor } from "./log-cursor.ts";
import { LogReader, type ReaderContext } from "./log-reader.ts";
import { recordValid } from "./session-effect.ts";
import type { ExpiredEvent, WatchEvent } from "./watch-event.ts";
import type { WatchLag } from "./watch-lag.ts";
import { Watcher } from "./watcher.ts";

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

/** The options of a {@link SessionClient.watch} that can also deliver expiries. */
export interface WatchExpiriesOptions extends WatchOptions {
  /** If true, the watch also delivers an {@link ExpiredEvent} for each session that times out. */
  readonly expiries: boolean | undefined;
}

export const WATCH: Schema<Partial<WatchExpiriesOptions>> = {
  checkpoint: text,
  signal,
  expiries: flag,
};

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
  readonly lag: WatchLag;
  readonly #context: ReaderContext;
  readonly #cache: ValidationCache;
  readonly #closing = new AbortController();
  #isUsed = false;

  constructor(context: ReaderContext, cache: ValidationCache, lag: WatchLag) {
    this.lag = lag;
    this.#context = context;
    this.#cache = cache;
    setMaxListeners(Infinity, this.#closing.signal);
  }

  /** Creates an iterator. An empty `tenantIds` means all of the caller's tenants. */
  watch(
    tenantIds: readonly string[],
    options: Partial<WatchExpiriesOptions>,
  ): AsyncIterableIterator<WatchEvent | ExpiredEvent> {
    const { checkpoint, signal, expiries = false } = readOptions(options, WATCH);
    const from = checkpoint === undefined ? undefined : parseCheckpoint(checkpoint);
    if (!this.#isUsed) {
      for (const { snapshot } of this.#cache.entries())
        recordValid(snapshot.session, snapshot.asOf);
      this.#isUsed = true;
    }
    const signals = [this.#closing.signal, ...(signal === undefined ? [] : [signal])];
    const cursor = new LogCursor(tenantIds, from, expiries);
    const Reader = expiries ? ExpiryReader : LogReader;
    return new Watcher((sink) => new Reader(this.#context, cursor, sink), signals, this.lag);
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
