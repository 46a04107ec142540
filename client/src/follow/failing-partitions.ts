import type { Validation } from "../validation/validation.ts";

/**
 * Finds the partitions in which all checks have been failing. A follower that waits in the queue
 * of rechecks makes no call of its own, so only the others' results reveal an outage.
 */
export class FailingPartitions {
  /** The first and the latest failure of each partition's current run, on the monotonic clock. */
  readonly #runs = new Map<number, { readonly firstMs: number; readonly lastMs: number }>();

  /** Records a check's result. A failure more than `gapMaxMs` after the last one starts a new run. */
  record(partition: number, result: Validation, { nowMs, gapMaxMs }: RunTiming): void {
    if (result.kind === "unavailable") {
      const run = this.#runs.get(partition);
      const firstMs = run !== undefined && nowMs - run.lastMs <= gapMaxMs ? run.firstMs : nowMs;
      this.#runs.set(partition, { firstMs, lastMs: nowMs });
    } else if (result.kind !== "valid" || result.source === "authority") {
      this.#runs.delete(partition);
    }
  }

  /** Returns the partitions whose run of failures has lasted for `durationMs`, and continues. */
  find(durationMs: number, { nowMs, gapMaxMs }: RunTiming): ReadonlySet<number> {
    const found = new Set<number>();
    for (const [partition, { firstMs, lastMs }] of this.#runs)
      if (lastMs - firstMs >= durationMs && nowMs - lastMs <= gapMaxMs) found.add(partition);
    return found;
  }
}

interface RunTiming {
  readonly nowMs: number;
  readonly gapMaxMs: number;
}
