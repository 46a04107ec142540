import type { Validation } from "../validation/validation.ts";

/**
 * Finds the partitions in which all checks have been failing. A follower that waits in the queue
 * of rechecks makes no call of its own, so only the others' results reveal an outage.
 */
export class FailingPartitions {
  readonly #runs = new Map<number, FailureRun>();

  /** Records a check's result. A failure more than `gapMaxMs` after the last one starts a new run. */
  record(partition: number, result: Validation, { nowMs, gapMaxMs }: RunTiming): void {
    if (result.kind === "unavailable") {
      const run = this.#runs.get(partition);
      const firstMs = run !== undefined && nowMs - run.lastMs <= gapMaxMs ? run.firstMs : nowMs;
      this.#runs.set(partition, { firstMs, lastMs: nowMs, result });
    } else if (result.kind !== "valid" || result.source === "authority") {
      this.#runs.delete(partition);
    }
  }

  /** Returns the latest failure of each partition whose run has lasted `durationMs`, and continues. */
  find(durationMs: number, { nowMs, gapMaxMs }: RunTiming): ReadonlyMap<number, Validation> {
    const found = new Map<number, Validation>();
    for (const [partition, { firstMs, lastMs, result }] of this.#runs)
      if (lastMs - firstMs >= durationMs && nowMs - lastMs <= gapMaxMs)
        found.set(partition, result);
    return found;
  }
}

/** Consecutive failures in one partition. The times are on the monotonic clock. */
interface FailureRun {
  readonly firstMs: number;
  readonly lastMs: number;
  readonly result: Validation;
}

interface RunTiming {
  readonly nowMs: number;
  readonly gapMaxMs: number;
}
