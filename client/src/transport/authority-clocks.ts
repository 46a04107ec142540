import {
  CLOCK_ENTRIES_MAX,
  CLOCK_METADATA_KEY,
  isExpiringWrite,
  parseClockEntries,
} from "@coatcheck/proto/internal/write-deadlines";
import { Metadata } from "@grpc/grpc-js";

import type { Clock } from "../base/clock.ts";

/** A unary call that is not a write asks for a reading only if the newest is this old, in ms. */
const REFRESH_AFTER_MS = 1_000;

/** A reading that is this much older than the newest is dropped, because clocks drift, in ms. */
const READING_AGE_MAX_MS = 600_000;

/**
 * Translates this process's monotonic clock into the clocks of the authority instances that responded
 * last (P-139). A reading is already old when it arrives, so a translated time is early, never late.
 */
export class AuthorityClocks {
  readonly #clock: Clock;
  /** The latest reading of each instance, oldest first. */
  readonly #readings = new Map<string, { readonly offsetMs: number; readonly atMs: number }>();
  #newestAtMs = -Infinity;

  constructor(clock: Clock) {
    this.#clock = clock;
  }

  get hasReading(): boolean {
    return this.#readings.size > 0;
  }

  get hasSeveralInstances(): boolean {
    return this.#readings.size > 1;
  }

  /** Returns the metadata of a unary call. */
  callMetadata(method: string, startByMs: number | undefined): Metadata {
    const isFresh = this.#clock.monotonicMs() - this.#newestAtMs < REFRESH_AFTER_MS;
    return isFresh && !isExpiringWrite(method) ? new Metadata() : this.metadata(startByMs);
  }

  /** Returns request metadata that asks for a reading, and states the time `atMs` if it is given. */
  metadata(atMs?: number): Metadata {
    const entries =
      atMs === undefined
        ? []
        : Array.from(this.#readings, ([id, { offsetMs }]) => `${id}=${Math.ceil(atMs + offsetMs)}`);
    const metadata = new Metadata();
    metadata.set(CLOCK_METADATA_KEY, entries.length > 0 ? entries.join(",") : "?");
    return metadata;
  }

  /** Records the reading in a call's response headers, if they have one. */
  readonly record = (headers: Metadata): void => {
    const [reading] = parseClockEntries(headers.get(CLOCK_METADATA_KEY)[0]);
    if (reading === undefined) return;
    const [instance, instanceMs] = reading;
    const nowMs = (this.#newestAtMs = this.#clock.monotonicMs());
    this.#readings.delete(instance);
    this.#readings.set(instance, { offsetMs: instanceMs - nowMs, atMs: nowMs });
    for (const [id, { atMs }] of this.#readings) {
      if (this.#readings.size <= CLOCK_ENTRIES_MAX && nowMs - atMs < READING_AGE_MAX_MS) break;
      this.#readings.delete(id);
    }
  };
}
