import type { Clock } from "../../base/clock.ts";
import type { IncidentMode } from "../../store/incident.ts";
import type { PullResult, RevocationLog } from "../../store/revocation-log.ts";

/*
 * Tracks the incident mode that this authority instance must apply.
 *
 * The mode is stored with the head of every partition, and every pull returns it. An instance
 * therefore learns of a change within the pull interval, and before it responds to any Sync that
 * arrives after the change. If partitions disagree because SetIncidentMode failed halfway, the
 * strictest settings apply.
 *
 * While the store is unreachable, the last known mode applies until it expires by this process's
 * clock. A stricter mode may have been set in the meantime. So if no pull has succeeded in the last
 * half second, or none has yet, the instance marks its responses as not cacheable. That limits how
 * long it can keep granting the old bound.
 */

/**
 * Responses are cacheable only if the incident mode was read within this many ms, which spans
 * more than two polls. A lower value would disable caching at every process pause. A higher one
 * would add to the time that a new mode needs to take effect everywhere.
 */
export const INCIDENT_MODE_MAX_AGE_MS = 500;

interface RecordedMode {
  readonly mode: IncidentMode;
  readonly untilMs: number;
}

/** Reports the current staleness bound, and whether caching and session creation are allowed. */
export class IncidentTracker {
  readonly #clock: Clock;
  readonly #maxStalenessMs: number;
  readonly #recorded = new Map<number, RecordedMode>();
  // The latest pull applied per partition, because pulls can complete out of order.
  readonly #recordedPulls = new Map<number, number>();
  #pulls = 0;
  #receivedAtMs = -Infinity;

  /** `maxStalenessMs` is the configured bound L, which applies outside incident mode. */
  constructor(clock: Clock, maxStalenessMs: number) {
    this.#clock = clock;
    this.#maxStalenessMs = maxStalenessMs;
  }

  /** The staleness bound to grant, in ms. It is 0 if caching is stopped. */
  get maxStalenessMs(): number {
    return this.#activeModes().reduce(
      (bound, { mode }) =>
        mode.stopCaching ? 0 : Math.min(bound, mode.maxStalenessMs ?? this.#maxStalenessMs),
      this.#maxStalenessMs,
    );
  }

  /** True if a response that did not itself pull the log, such as a validation, may be cached. */
  get allowsCaching(): boolean {
    const ageMs = this.#clock.monotonicMs() - this.#receivedAtMs;
    return (
      ageMs <= INCIDENT_MODE_MAX_AGE_MS && !this.#activeModes().some(({ mode }) => mode.stopCaching)
    );
  }

  /** The remaining time for which session creation is paused, in ms, or 0 if it is allowed. */
  get creationStoppedForMs(): number {
    const creationStops = this.#activeModes().filter(({ mode }) => mode.stopCreating);
    const nowMs = this.#clock.monotonicMs();
    return Math.max(0, ...creationStops.map(({ untilMs }) => untilMs - nowMs));
  }

  /** The active mode, combined over all partitions, or undefined if there is none. */
  get mode(): IncidentMode | undefined {
    const activeModes = this.#activeModes();
    if (activeModes.length === 0) {
      return undefined;
    }
    const nowMs = this.#clock.monotonicMs();
    return {
      maxStalenessMs: this.maxStalenessMs,
      stopCaching: activeModes.some(({ mode }) => mode.stopCaching),
      stopCreating: this.creationStoppedForMs > 0,
      leftMs: Math.max(...activeModes.map(({ untilMs }) => untilMs - nowMs)),
    };
  }

  /** Wraps the log so that this board reads the incident mode from every pull result. */
  observe(log: RevocationLog): RevocationLog {
    return {
      onNotification: (listener) => log.onNotification(listener),
      pull: async (partition, ...rest) =>
        await this.#observe(partition, () => log.pull(partition, ...rest)),
      pullHistory: async (partition, ...rest) =>
        await this.#observe(partition, () => log.pullHistory(partition, ...rest)),
    };
  }

  async #observe(partition: number, read: () => Promise<PullResult>): Promise<PullResult> {
    this.#pulls += 1;
    const pull = this.#pulls;
    const startedAtMs = this.#clock.monotonicMs();
    const result = await read();
    this.#record(partition, result.incident, pull);
    // The mode is written to every partition, so a pull of any one of them is enough to learn it.
    this.#receivedAtMs = Math.max(this.#receivedAtMs, startedAtMs);
    return result;
  }

  #record(partition: number, mode: IncidentMode | undefined, pull: number): void {
    if (pull < (this.#recordedPulls.get(partition) ?? 0)) {
      return;
    }
    this.#recordedPulls.set(partition, pull);
    if (mode === undefined) {
      this.#recorded.delete(partition);
    } else {
      this.#recorded.set(partition, { mode, untilMs: this.#clock.monotonicMs() + mode.leftMs });
    }
  }

  /** Returns the unexpired modes. It runs on every validation, so the empty case must be cheap. */
  #activeModes(): readonly RecordedMode[] {
    if (this.#recorded.size === 0) {
      return NO_MODES;
    }
    const nowMs = this.#clock.monotonicMs();
    return [...this.#recorded.values()].filter(({ untilMs }) => nowMs < untilMs);
  }
}

const NO_MODES: readonly RecordedMode[] = [];
