import type { Clock, Timer } from "../base/clock.js";
import { PARTITION_COUNT } from "../session/partition.js";
import type { SettleResult } from "./commands/settle-sessions.js";

/**
 * The part of the store's time that settling leaves to others: nine tenths, whatever the number
 * of replicas. Each step tells the others for how long they may not take the next.
 */
const REST_PER_WORK = 9;

/** The longest pause between two steps of a partition, in ms: below what the script takes for none. */
const PAUSE_MAX_MS = 5_000;

/** The options of a sweeper. */
interface SweeperOptions {
  readonly clock: Clock;
  /** Time between two looks at all partitions, in ms. 0: it never runs. */
  readonly intervalMs: number;
  /** One step in a partition, which no replica follows by another for `pauseMs`. */
  readonly settle: (partition: number, pauseMs: number) => Promise<SettleResult>;
}

/**
 * Settles in the background what cutoffs ended, in small steps with long pauses. What one
 * replica leaves unfinished another goes on with at its next look.
 */
export class RevocationSweeper {
  readonly #options: SweeperOptions;
  /** The partitions that may have something left, by the instant of their next step. */
  readonly #dueAtMs = new Map<number, number>();
  #stepMs = 1;
  #timer: Timer | undefined;
  #lookAtMs = 0;
  #restUntilMs = 0;
  #isWorking = false;
  #stopped = false;

  constructor(options: SweeperOptions) {
    this.#options = options;
    this.#stopped = options.intervalMs === 0;
  }

  /** Begins to look. */
  start(): void {
    this.#lookAtMs = this.#now() + this.#options.intervalMs;
    this.#schedule();
  }

  /** Looks no more. A step under way is the last. */
  stop(): void {
    this.#stopped = true;
    this.#timer?.cancel();
  }

  /** Looks at a partition at once: a cutoff has been set in it. */
  hurry(partition: number): void {
    this.#dueAtMs.set(partition, this.#now());
    if (!this.#isWorking) {
      this.#schedule();
    }
  }

  #now(): number {
    return this.#options.clock.monotonicMs();
  }

  /** Takes the next step once something is due and the rest after the last one is over. */
  #schedule(): void {
    this.#timer?.cancel();
    if (this.#stopped) {
      return;
    }
    const dueAtMs = Math.min(this.#lookAtMs, ...this.#dueAtMs.values());
    const delayMs = Math.max(this.#restUntilMs, dueAtMs) - this.#now();
    this.#timer = this.#options.clock.setTimer(Math.max(0, delayMs), () => {
      this.#work().catch(() => undefined);
    });
  }

  async #work(): Promise<void> {
    this.#isWorking = true;
    this.#look();
    const partition = this.#firstDue();
    if (partition !== undefined) await this.#step(partition);
    this.#isWorking = false;
    this.#schedule();
  }

  #look(): void {
    const now = this.#now();
    if (now < this.#lookAtMs) {
      return;
    }
    this.#lookAtMs = now + this.#options.intervalMs;
    for (let partition = 0; partition < PARTITION_COUNT; partition += 1) {
      if (!this.#dueAtMs.has(partition)) this.#dueAtMs.set(partition, now);
    }
  }

  #firstDue(): number | undefined {
    const [first] = [...this.#dueAtMs].toSorted(([, a], [, b]) => a - b);
    return first !== undefined && first[1] <= this.#now() ? first[0] : undefined;
  }

  /** Takes one step, and rests after one that did something. */
  async #step(partition: number): Promise<void> {
    const startedAtMs = this.#now();
    const pauseMs = REST_PER_WORK * this.#stepMs * this.#dueAtMs.size;
    this.#dueAtMs.delete(partition);
    try {
      const { nextInMs, settled } = await this.#options.settle(
        partition,
        Math.min(pauseMs, PAUSE_MAX_MS),
      );
      const tookMs = this.#now() - startedAtMs;
      if (nextInMs !== undefined && !this.#dueAtMs.has(partition)) {
        this.#dueAtMs.set(partition, this.#now() + nextInMs);
      }
      if (settled > 0 || nextInMs !== undefined) {
        this.#stepMs = tookMs;
        this.#restUntilMs = this.#now() + REST_PER_WORK * tookMs;
      }
    } catch {
      // The store is away. The next look finds what is left.
    }
  }
}
