import {
  DENIED_RESERVE,
  ROOM_FOR_HISTORY,
  ROOM_FOR_UNUSED,
  ROOM_FOR_UPDATES,
  SECURITY_RESERVE,
} from "../../memory-order.ts";
import {
  bytesOf,
  dataBytes,
  type HistoryPart,
  type NodeMemory,
  type PartSize,
  sumOf,
  totalsOf,
  UPDATE_BYTES,
} from "./memory-usage.ts";

/** A kind of history that is evicted together. */
interface Tier {
  /** Its name in the log. */
  readonly name: string;
  readonly parts: readonly HistoryPart[];
  /** The fraction of `maxmemory` that stays. */
  readonly reserve?: number;
  /** Further parts that count towards the reserve. */
  readonly reservedWith?: readonly HistoryPart[];
  /** True if a partition loses all its spare entries at once. */
  readonly isWhole?: boolean;
  /** True if even the entries that stay must not cause the eviction of a later tier. */
  readonly displacesNothing?: boolean;
  /** True if a passing spike must not evict it, and unused sessions go before it. */
  readonly outlastsSpikes?: boolean;
}

/** A part of one partition, and the number of entries to leave in it. */
export interface Cut {
  readonly partition: number;
  readonly part: HistoryPart;
  readonly keep: number;
}

/** The fraction of `maxmemory` that is worth another round. A trickle of updates leaves less. */
const BACKLOG_MIN = 0.01;

export const SECURITY_PARTS: readonly HistoryPart[] = ["audit", "expired"];
export const ROUTINE_PARTS: readonly HistoryPart[] = ["routine", "routine_expired"];

/** The order of eviction. The archive's queue is last, because nothing else has its data. */
export const TIERS: readonly Tier[] = [
  { name: "denied calls", parts: ["denied"], reserve: DENIED_RESERVE, displacesNothing: true },
  { name: "routine history", parts: ROUTINE_PARTS, displacesNothing: true },
  { name: "revocation events older than ten minutes", parts: ["log"], isWhole: true },
  {
    name: "the first release's audit entries",
    ...{ parts: ["legacy"], isWhole: true, outlastsSpikes: true },
    ...{ reserve: SECURITY_RESERVE, reservedWith: SECURITY_PARTS },
  },
  {
    name: "security history",
    parts: SECURITY_PARTS,
    reserve: SECURITY_RESERVE,
    outlastsSpikes: true,
  },
  { name: "ended sessions that wait for the archive", parts: ["archive"], outlastsSpikes: true },
];

/** True if the node uses more than a share of its memory, by default so much that history must shrink. */
export function isUnderPressure(node: NodeMemory, share = ROOM_FOR_HISTORY): boolean {
  const { usedBytes, limitBytes } = totalsOf(node);
  return limitBytes > 0 && usedBytes > share * limitBytes;
}

/** True if recent updates hold much of the memory, which nothing can evict for ten minutes. */
export function hasCostlyUpdates(node: NodeMemory): boolean {
  const count = node.reduce((sum, { updates }) => sum + updates, 0);
  return (
    isUnderPressure(node) && count * UPDATE_BYTES > ROOM_FOR_UPDATES * totalsOf(node).limitBytes
  );
}

/** True if another round would free a useful amount at once, as after writes during the last one. */
export function hasBacklog(node: NodeMemory): boolean {
  return TIERS.some(
    (tier) =>
      tier.outlastsSpikes !== true &&
      evictableBytes(node, tier) > BACKLOG_MIN * totalsOf(node).limitBytes &&
      planCuts(node, tier).length > 0,
  );
}

/** Returns the bytes that eviction could free in a tier. */
export function evictableBytes(node: NodeMemory, tier: Tier): number {
  const { parts, reserve = 0, reservedWith = [] } = tier;
  const aboveReserve =
    sumOf(node, [...parts, ...reservedWith]) - reserve * totalsOf(node).limitBytes;
  const spare = sumOf(node, parts, (size) => bytesOf(size, size.spare));
  return Math.max(0, Math.min(spare, aboveReserve));
}

/** Returns the size down to which sessions go, so that none goes in place of history that should. */
export function sessionTarget(node: NodeMemory, kind: "unused" | "idle"): number {
  return TIERS.filter(
    ({ isWhole, outlastsSpikes }) =>
      isWhole !== true && (kind === "idle" || outlastsSpikes !== true),
  ).reduce(
    (sum, tier) => sum + evictableBytes(node, tier),
    ROOM_FOR_UNUSED * totalsOf(node).limitBytes,
  );
}

/** Returns the size of the node's data above which all that earlier tiers can free is not enough. */
export function tierTarget(node: NodeMemory, tier: Tier): number {
  let target = ROOM_FOR_HISTORY * totalsOf(node).limitBytes;
  for (const earlier of TIERS.slice(0, TIERS.indexOf(tier))) {
    target +=
      earlier.displacesNothing === true
        ? sumOf(node, earlier.parts)
        : evictableBytes(node, earlier);
  }
  return target;
}

/** Returns what a tier must give up, if `waitingBytes` of unused sessions are going to be evicted. */
export function planCuts(node: NodeMemory, tier: Tier, waitingBytes = 0): readonly Cut[] {
  const { limitBytes } = totalsOf(node);
  const excess = dataBytes(node) - tierTarget(node, tier) - waitingBytes;
  const evictable = evictableBytes(node, tier);
  if (limitBytes === 0 || excess <= 0 || evictable === 0) return [];
  const sizes = node.flatMap(({ partition, parts }) =>
    tier.parts.map((part) => ({ ...parts[part], partition, part })),
  );
  if (tier.isWhole === true) return cutWhole(sizes, excess, evictable);
  const level = levelFor(sizes, sumOf(node, tier.parts) - Math.min(excess, evictable));
  return sizes.flatMap(({ partition, part, entries, spare }) => {
    // The entries that remain may be smaller than the average, so a reserve is approached by halves.
    const half = tier.reserve === undefined ? 0 : Math.floor(entries / 2);
    const keep = Math.max(level, entries - spare, half);
    return keep < entries ? [{ partition, part, keep }] : [];
  });
}

/** Cuts the largest partitions first. Concurrent instances choose the same ones. */
function cutWhole(
  sizes: readonly (PartSize & Omit<Cut, "keep">)[],
  wanted: number,
  evictable: number,
): readonly Cut[] {
  const cuts: Cut[] = [];
  let freed = 0;
  for (const size of sizes.toSorted((one, other) => other.spare - one.spare)) {
    const bytes = bytesOf(size, size.spare);
    if (freed >= wanted || bytes === 0 || freed + bytes > evictable) continue;
    cuts.push({ partition: size.partition, part: size.part, keep: 0 });
    freed += bytes;
  }
  return cuts;
}

/**
 * Returns the lowest limit on each part's entries that leaves `bytes` in all. The largest parts thus
 * shrink first, and a flood in one partition does not empty the others.
 */
function levelFor(sizes: readonly PartSize[], bytes: number): number {
  let [low, high] = [0, Math.max(...sizes.map(({ entries }) => entries))];
  while (low < high) {
    const level = Math.floor((low + high) / 2);
    const left = sizes.reduce((sum, size) => sum + bytesOf(size, Math.min(size.entries, level)), 0);
    if (left >= bytes) high = level;
    else low = level + 1;
  }
  return low;
}
