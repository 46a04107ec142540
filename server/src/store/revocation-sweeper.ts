import type { Clock, Timer } from "../base/clock.ts";
import { PARTITION_COUNT } from "../session/partition.ts";
import type { SweepResult } from "./commands/cleanup.ts";

/**
 * The sweeper pauses for nine times as long as it worked, which leaves 90 % of the store's time for
 * other calls. Each step stores its pause in the partition, so this holds for any number of
 * instances.
 */
const REST_PER_WORK = 9;

/**
 * The longest pause between two steps in a partition, in ms. It must stay below the length at which
 * the script ignores a stored pause.
 */
const PAUSE_MAX_MS = 5_000;

interface SweeperOptions {
  readonly clock: Clock;
  /** The interval between checks of all partitions, in ms. 0 disables the sweeper. */
  readonly intervalMs: number;
  /**
   * Runs one step in a partition, and blocks further steps there for `pauseMs` on all instances.
   */
  readonly sweep: (partition: number, pauseMs: number) => Promise<SweepResult>;
}

/**
 * Marks the sessions that a cutoff covers as revoked in their own records, in small background
 * steps with long pauses. If one instance leaves a sweep unfinished, another continues it at its
 * next check.
 */
export class RevocationSweeper {
  readonly #options: SweeperOptions;
  /** The partitions that may have work left, each with the time of its next step. */
  readonly #dueAtMs = new Map<number, number>();
  #stepMs = 1;
  #timer: Timer | undefined;
  #pollAtMs = 0;
  #restUntilMs = 0;
  #isWorking = false;
  #stopped = false;

  constructor(options: SweeperOptions) {
    this.#options = options;
    this.#stopped = options.intervalMs === 0;
  }

  /** Starts the periodic checks. */
  start(): void {
    this.#pollAtMs = this.#now() + this.#options.intervalMs;
    this.#schedule();
  }

  /** Stops the sweeper. A step that is already running still completes. */
  stop(): void {
    this.#stopped = true;
    this.#timer?.cancel();
  }

  /** Schedules a step for a partition as soon as possible, because it has a new cutoff. */
  sweepSoon(partition: number): void {
    this.#dueAtMs.set(partition, this.#now());
    if (!this.#isWorking) {
      this.#schedule();
    }
  }

  #now(): number {
    return this.#options.clock.monotonicMs();
  }

  /**
   * Schedules the next step for when work is due and the pause after the previous step has ended.
   */
  #schedule(): void {
    this.#timer?.cancel();
    if (this.#stopped) {
      return;
    }
    const dueAtMs = Math.min(this.#pollAtMs, ...this.#dueAtMs.values());
    const delayMs = Math.max(this.#restUntilMs, dueAtMs) - this.#now();
    this.#timer = this.#options.clock.setTimer(Math.max(0, delayMs), () => {
      this.#work().catch(() => undefined);
    });
  }

  async #work(): Promise<void> {
    this.#isWorking = true;
    this.#poll();
    const partition = this.#firstDue();
    if (partition !== undefined) await this.#step(partition);
    this.#isWorking = false;
    this.#schedule();
  }

  #poll(): void {
    const now = this.#now();
    if (now < this.#pollAtMs) {
      return;
    }
    this.#pollAtMs = now + this.#options.intervalMs;
    for (let partition = 0; partition < PARTITION_COUNT; partition += 1) {
      if (!this.#dueAtMs.has(partition)) this.#dueAtMs.set(partition, now);
    }
  }

  #firstDue(): number | undefined {
    const [first] = [...this.#dueAtMs].toSorted(([, a], [, b]) => a - b);
    return first !== undefined && first[1] <= this.#now() ? first[0] : undefined;
  }

  /** Runs one step, and starts a pause if it found work. */
  async #step(partition: number): Promise<void> {
    const startedAtMs = this.#now();
    const pauseMs = REST_PER_WORK * this.#stepMs * this.#dueAtMs.size;
    this.#dueAtMs.delete(partition);
    try {
      const { nextInMs, swept } = await this.#options.sweep(
        partition,
        Math.min(pauseMs, PAUSE_MAX_MS),
      );
      const elapsedMs = this.#now() - startedAtMs;
      if (nextInMs !== undefined && !this.#dueAtMs.has(partition)) {
        this.#dueAtMs.set(partition, this.#now() + nextInMs);
      }
      if (swept > 0 || nextInMs !== undefined) {
        this.#stepMs = elapsedMs;
        this.#restUntilMs = this.#now() + REST_PER_WORK * elapsedMs;
      }
    } catch {
      // The store is unavailable. The next periodic check finds the remaining work.
    }
  }
}
