import type { Clock } from "../../base/clock.js";
import type { IncidentMode } from "../../store/incident.js";
import type { PullResult, RevocationLog } from "../../store/revocation-log.js";

/*
 * Keeps the incident mode that this replica has to act on.
 *
 * It lies in the head of every partition, and every pull brings it along, so that
 * replicas need no other way to hear of it: within the pull interval, and before
 * the answer to any Sync that arrives after it was set. Where partitions differ,
 * because the call that set it got only half-way, the strictest one holds.
 *
 * While the store is away, the mode heard last holds until its own end, counted by
 * the clock of this process. A stricter one may have been set meanwhile. So a
 * replica whose pulls have all failed for half a second lets no answer be kept, and
 * a cache can hold the old bound no longer than that. A replica that has not pulled
 * yet does the same.
 */

/**
 * The greatest age of new events of the mode with which an answer may be kept, in ms: five
 * pulls at the usual interval. Less would forbid caching at every pause of the process;
 * more is added to the time that a new mode takes to hold everywhere.
 */
export const INCIDENT_HEARD_WITHIN_MS = 500;

interface Noted {
  readonly mode: IncidentMode;
  readonly untilMs: number;
}

/** Tells the bound that may be granted now, and whether answers may be kept and sessions created. */
export class IncidentBoard {
  readonly #clock: Clock;
  readonly #maxStalenessMs: number;
  readonly #noted = new Map<number, Noted>();
  // Pulls of a partition may end in another order than they began.
  readonly #notedPulls = new Map<number, number>();
  #pulls = 0;
  #heardAtMs = -Infinity;

  /** `maxStalenessMs` is the bound L of the deployment in quiet times. */
  constructor(clock: Clock, maxStalenessMs: number) {
    this.#clock = clock;
    this.#maxStalenessMs = maxStalenessMs;
  }

  /** The staleness bound to grant, in ms; 0: no cache may answer. */
  get maxStalenessMs(): number {
    return this.#running().reduce(
      (bound, { mode }) =>
        mode.stopCaching ? 0 : Math.min(bound, mode.maxStalenessMs ?? this.#maxStalenessMs),
      this.#maxStalenessMs,
    );
  }

  /** True if an answer may be kept that was made just now, without a pull of its own. */
  get allowsCaching(): boolean {
    const heardAgoMs = this.#clock.monotonicMs() - this.#heardAtMs;
    return (
      heardAgoMs <= INCIDENT_HEARD_WITHIN_MS &&
      !this.#running().some(({ mode }) => mode.stopCaching)
    );
  }

  /** The time for which no session may be created, in ms; 0: it may. */
  get creationStoppedForMs(): number {
    const stops = this.#running().filter(({ mode }) => mode.stopCreating);
    const nowMs = this.#clock.monotonicMs();
    return Math.max(0, ...stops.map(({ untilMs }) => untilMs - nowMs));
  }

  /** The running mode, over all partitions; undefined where none is running. */
  get mode(): IncidentMode | undefined {
    const running = this.#running();
    if (running.length === 0) {
      return undefined;
    }
    const nowMs = this.#clock.monotonicMs();
    return {
      maxStalenessMs: this.maxStalenessMs,
      stopCaching: running.some(({ mode }) => mode.stopCaching),
      stopCreating: this.creationStoppedForMs > 0,
      leftMs: Math.max(...running.map(({ untilMs }) => untilMs - nowMs)),
    };
  }

  /** Wraps the log, so that this board hears of every pull first. */
  observe(log: RevocationLog): RevocationLog {
    return {
      onNudge: (listener) => log.onNudge(listener),
      pull: async (partition, ...rest) =>
        await this.#hear(partition, () => log.pull(partition, ...rest)),
      pullHistory: async (partition, ...rest) =>
        await this.#hear(partition, () => log.pullHistory(partition, ...rest)),
    };
  }

  async #hear(partition: number, read: () => Promise<PullResult>): Promise<PullResult> {
    this.#pulls += 1;
    const pull = this.#pulls;
    const startedAtMs = this.#clock.monotonicMs();
    const result = await read();
    this.#note(partition, result.incident, pull);
    // It is set in every partition, so any one pull that starts after that brings it.
    this.#heardAtMs = Math.max(this.#heardAtMs, startedAtMs);
    return result;
  }

  #note(partition: number, mode: IncidentMode | undefined, pull: number): void {
    if (pull < (this.#notedPulls.get(partition) ?? 0)) {
      return;
    }
    this.#notedPulls.set(partition, pull);
    if (mode === undefined) {
      this.#noted.delete(partition);
    } else {
      this.#noted.set(partition, { mode, untilMs: this.#clock.monotonicMs() + mode.leftMs });
    }
  }

  /** The modes that have not ended. Asked at every validation, so quiet times must cost nothing. */
  #running(): readonly Noted[] {
    if (this.#noted.size === 0) {
      return QUIET;
    }
    const nowMs = this.#clock.monotonicMs();
    return [...this.#noted.values()].filter(({ untilMs }) => nowMs < untilMs);
  }
}

const QUIET: readonly Noted[] = [];
