import type { RevocationEvent } from "../session/event.ts";
import type { Revision } from "../session/revision.ts";
import type { IncidentMode } from "./incident.ts";

/**
 * Receives a partition that probably has new events. If this instance has just written them,
 * `written` has them in log order, and the listener need not read them back.
 */
export type NotificationListener = (
  partition: number,
  written?: readonly RevocationEvent[],
) => void;

/** The listeners to notify when a partition probably has new events. */
export class NotificationListeners {
  readonly #listeners = new Set<NotificationListener>();

  /** True if there are no listeners. */
  get isEmpty(): boolean {
    return this.#listeners.size === 0;
  }

  /** Adds a listener. Returns the function that removes it again. */
  add(listener: NotificationListener): () => void {
    // Wrapped, so that the same function subscribed twice is two subscriptions.
    const subscription = listener.bind(undefined);
    this.#listeners.add(subscription);
    return () => {
      this.#listeners.delete(subscription);
    };
  }

  /** Calls every listener. */
  notify(partition: number, written?: readonly RevocationEvent[]): void {
    for (const listener of this.#listeners) {
      listener(partition, written);
    }
  }

  /** Removes every listener. */
  clear(): void {
    this.#listeners.clear();
  }
}

/**
 * States whether a reader can resume from its position without missing events.
 *
 * - `continue`: it can.
 * - `too-old`: events after the position have been trimmed from the log.
 * - `history-forked`: the position is in a part of the log that was lost, for example in a
 *   failover.
 * - `behind`: this log has not reached the position, so no verdict is possible yet.
 *
 * docs/protocol/log.md has the full table of verdicts.
 */
export type ResumeVerdict = "continue" | "too-old" | "history-forked" | "behind";

/** The maximum number of events that one pull returns, regardless of the requested limit. */
export const PULL_MAX = 1_000;

/** The default time that the log keeps an event, in ms. */
export const LOG_RETENTION_MS = 30 * 24 * 3_600_000;

/**
 * The log is aged once its oldest event is overdue by this many ms, so that one step deletes many
 * events. It is part of `TRIM_MARGIN_MS`, and must match `AGEING_DELAY_MS` in `log_ageing.lua`.
 */
export const TRIM_DELAY_MS = 4_000;

/**
 * The maximum number of events that remain after the log has been aged. Redis writes them again in
 * one step. It equals the minimum of `log_events`, and must match `AGEING_KEEPS_MAX` in
 * `log_ageing.lua`.
 */
export const TRIM_RETAINED_EVENTS_MAX = 1_000;

/** The result of a pull, which is one read of a partition's revocation log. */
export interface PullResult {
  /** The newest revision of the log, read atomically with the events. */
  readonly head: Revision;
  readonly verdict: ResumeVerdict;
  /**
   * The events after the requested position, oldest first. It is empty unless the verdict is
   * `continue`.
   */
  readonly events: readonly RevocationEvent[];
  /**
   * The revision up to which `events` is complete. It is the last event's revision if the limit was
   * reached, and otherwise the head.
   */
  readonly through: Revision;
  /** The partition's incident mode, if one is active. */
  readonly incident?: IncidentMode | undefined;
}

/** The ordered, durable list of events of each partition. */
export interface RevocationLog {
  /**
   * Reads the events after a position. If Redis may have lost writes, the same step starts a new
   * generation.
   *
   * @param from the position after which to read, or undefined to read only the head.
   * @param limit the maximum number of events, from 1 to `PULL_MAX`.
   */
  pull(partition: number, from: Revision | undefined, limit: number): Promise<PullResult>;
  /**
   * Works like `pull`, for positions that are too old for the instance's in-memory buffer. These
   * reads share a connection with ordinary calls, so they never delay a revocation.
   */
  pullHistory(partition: number, from: Revision | undefined, limit: number): Promise<PullResult>;
  /**
   * Calls `listener` when a partition probably has new events, written by this instance or another.
   * Notifications may be lost, which only delays the events. Returns a function that unsubscribes.
   */
  onNotification(listener: NotificationListener): () => void;
}
