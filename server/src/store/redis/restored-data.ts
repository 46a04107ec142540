import { systemClock } from "../../base/clock.ts";
import { PARTITION_COUNT } from "../../session/partition.ts";
import { CLOCK_ERROR_MS, type Defect } from "./journal/defects.ts";
import type { KeySpace } from "./scripts/keys.ts";
import type { ScriptClient } from "./scripts/script-loader.ts";

/** A period, in Unix ms, from which a partition may lack writes. */
interface Gap {
  readonly fromMs: number;
  readonly untilMs: number;
}

/** The facts about the restored data that decide whether journals cover it. */
export interface RestoredData {
  readonly deploymentId: string;
  /** The time of the backup: the latest time that all partitions have stored. */
  readonly untilMs: number;
  readonly lifetimeMs: number;
  /** True if voters have elected a primary. */
  readonly hasElection: boolean;
  /** The periods between the log generations of all partitions. */
  readonly gaps: readonly Gap[];
}

/** Reads the head of each partition. Returns undefined if none has data. */
export async function readRestoredData(
  client: ScriptClient,
  keys: KeySpace,
): Promise<RestoredData | undefined> {
  const heads = Array.from({ length: PARTITION_COUNT }, (_, partition) => keys.head(partition));
  const values = await Promise.all(
    heads.map((head) => client.hmget(head, "now", "amax", "deployment", "elected")),
  );
  const stored = values.filter(([now]) => now !== null);
  if (stored.length === 0) return undefined;
  return {
    deploymentId: values[0]?.[2] ?? "",
    // The nodes of a cluster may have been restored from backups of different ages.
    untilMs: Math.min(...stored.map(([now]) => Number(now))),
    lifetimeMs: Math.max(...stored.map(([, lifetime]) => Number(lifetime))),
    hasElection: stored.some(([, , , elected]) => elected !== null),
    gaps: (await Promise.all(heads.map((head) => readGaps(client, head)))).flat(),
  };
}

/**
 * True if the data provably has the events that a journal lost.
 *
 * The stored time alone is no proof, because it moves to the present as soon as an instance or this
 * command uses a restored Redis. The time of the backup then remains as the start of a gap.
 */
export function isInData({ fromMs, untilMs }: Defect, data: RestoredData): boolean {
  // A time in the future comes from a wrong clock, so it says nothing about the backup's age.
  if (data.untilMs > systemClock.wallMs() + CLOCK_ERROR_MS) return false;
  function mayHideLoss(gap: Gap): boolean {
    if (gap.fromMs > untilMs) return false;
    if (fromMs !== undefined) return gap.untilMs >= fromMs;
    // The loss may have begun at any time, so every gap counts that is too long for a failover.
    const isLong = gap.untilMs - gap.fromMs > CLOCK_ERROR_MS;
    return isLong || gap.untilMs >= untilMs - 2 * CLOCK_ERROR_MS;
  }
  return untilMs < data.untilMs && !data.gaps.some(mayHideLoss);
}

/** Follows the forks that `lib/log.lua` records. A generation's number is its start in µs. */
async function readGaps(client: ScriptClient, head: string): Promise<readonly Gap[]> {
  const [first, count, extra] = await client.hmget(head, "fork:first", "fork:count", "fork:extra");
  const gaps: Gap[] = [];
  for (let generation = Number(first); gaps.length < Number(count) + Number(extra);) {
    const [fork, until] = await client.hmget(head, `fork:${generation}`, `until:${generation}`);
    // Older versions do not record `until`, so all of the generation may be missing.
    const fromMs = Number(until ?? generation / 1000);
    generation = Number(fork?.split(":")[1] ?? Infinity);
    gaps.push({ fromMs, untilMs: generation / 1000 });
  }
  return gaps;
}
