import type { Clock } from "../../base/clock.ts";
import { PARTITION_COUNT } from "../../session/partition.ts";
import type { SessionFilter } from "../../store/commands/read-sessions.ts";
import type { SessionStore } from "../../store/session-store.ts";

/*
 * Estimates how many active sessions of a tenant match a filter.
 *
 * The store counts sessions only per tenant. So each partition is sampled, and if the scan is
 * incomplete, the matching fraction is applied to the tenant's total. Session ids are random, and
 * so is the order of a Redis scan, so the sample is unbiased. If the sample contains none of the
 * tenant's sessions, the estimate is the tenant's total, which is never too low.
 *
 * The scan is time-limited, because a revocation may be waiting for it.
 */

/** The maximum scan steps per partition: 8,192 sessions overall, in scripts of under 1 ms each. */
const STEPS_MAX = 16;

/** The time budget for the scan, in ms. */
const COUNT_MS_MAX = 250;

/** The estimate for all partitions. */
export interface SessionEstimate {
  /** The estimated number of matching sessions in each partition. */
  readonly counts: readonly number[];
  /** True if the counts are extrapolated from a sample. */
  readonly sampled: boolean;
}

/** The scan result of one partition. */
interface Sample {
  readonly read: number;
  readonly matched: number;
  readonly tenantSessions: number;
  readonly isComplete: boolean;
}

/** Estimates the number of matching active sessions. Rejects if the store is unreachable. */
export async function estimateSessions(
  { store, clock }: { readonly store: Pick<SessionStore, "find">; readonly clock: Clock },
  filter: Omit<SessionFilter, "state">,
): Promise<SessionEstimate> {
  const untilMs = clock.monotonicMs() + COUNT_MS_MAX;
  async function samplePartition(partition: number): Promise<Sample> {
    let [read, matched] = [0, 0];
    let after: string | undefined;
    for (let steps = 1; ; steps += 1) {
      const live = { ...filter, state: "active" } as const;
      const step = await store.find({ partition, filter: live, after, limit: undefined });
      read += step.read;
      matched += step.matched;
      after = step.next;
      if (after === undefined || steps === STEPS_MAX || clock.monotonicMs() >= untilMs) {
        return {
          read,
          matched,
          tenantSessions: step.tenantSessions,
          isComplete: after === undefined,
        };
      }
    }
  }
  const partitions = Array.from({ length: PARTITION_COUNT }, (_, partition) => partition);
  const samples = await Promise.all(partitions.map(samplePartition));
  const read = samples.reduce((sum, sample) => sum + sample.read, 0);
  const matched = samples.reduce((sum, sample) => sum + sample.matched, 0);
  const share = read === 0 ? 1 : matched / read;
  return {
    counts: samples.map((sample) =>
      sample.isComplete
        ? sample.matched
        : Math.max(sample.matched, Math.round(sample.tenantSessions * share)),
    ),
    sampled: samples.some(({ isComplete }) => !isComplete),
  };
}
