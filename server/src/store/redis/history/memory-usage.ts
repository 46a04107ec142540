import type { AuditStream } from "../../audit-trail.ts";

/** The size of an update's log event and idempotency record. */
export const UPDATE_BYTES = 400;

/** What eviction can shrink. `legacy` is the first release's audit streams. */
export type HistoryPart = AuditStream | "legacy" | "log" | "archive";

/** The estimated size of one kind of data in one partition. */
export interface PartSize {
  readonly entries: number;
  readonly bytes: number;
  /** The number of entries that can be evicted now. */
  readonly spare: number;
  /** The age of an audit trail's oldest entry. */
  readonly ageMs?: number;
  /** The number of an audit trail's entries from the last 24 hours. */
  readonly lastDay?: number;
  /** The number from the last ten minutes, whose calls may still have idempotency records. */
  readonly recent?: number;
  /** The number of sessions that have no user. */
  readonly anonymous?: number;
}

/** The reply of `lua/measure_memory.lua`. */
export interface PartitionMemory {
  readonly partition: number;
  /** The memory in use on the partition's Redis node. */
  readonly usedBytes: number;
  /** The part of it in unusually large client buffers, which eviction ignores. */
  readonly bufferBytes: number;
  /** The node's `maxmemory`, or 0 if it has no limit. */
  readonly limitBytes: number;
  /** The node's clock. */
  readonly clockMs: number;
  /** The number of updates in the last ten to twenty minutes. */
  readonly updates: number;
  readonly parts: Readonly<Record<HistoryPart | "sessions", PartSize>>;
}

/** The partitions on one Redis node. */
export type NodeMemory = readonly PartitionMemory[];

/** Decodes the reply of `lua/measure_memory.lua`. */
export function decodeMemory(partition: number, reply: unknown): PartitionMemory {
  return { ...(JSON.parse(String(reply)) as PartitionMemory), partition };
}

/** Returns the node's memory in use and its limit, as of the last measurement. */
export function totalsOf(node: NodeMemory): Pick<PartitionMemory, "usedBytes" | "limitBytes"> {
  return node.at(-1) ?? { usedBytes: 0, limitBytes: 0 };
}

/** Returns the node's memory in use without unusually large client buffers. */
export function dataBytes(node: NodeMemory): number {
  return totalsOf(node).usedBytes - (node.at(-1)?.bufferBytes ?? 0);
}

/** Estimates the memory of this deployment's sessions, history and idempotency records. */
export function ownBytes(node: NodeMemory): number {
  const sizes = node.flatMap(({ parts }) => Object.values(parts));
  const updates = node.reduce((sum, each) => sum + each.updates, 0);
  const audited = sumOf(node, ["audit", "routine"], ({ recent = 0 }) => recent);
  return sizes.reduce((sum, { bytes }) => sum + bytes, Math.max(updates, audited) * UPDATE_BYTES);
}

/** Adds up a figure, by default the bytes, of some parts in all partitions of a node. */
export function sumOf(
  node: NodeMemory,
  names: readonly (HistoryPart | "sessions")[],
  figure: (size: PartSize) => number = ({ bytes }) => bytes,
): number {
  const sizes = node.flatMap(({ parts }) => names.map((name) => parts[name]));
  return sizes.reduce((sum, size) => sum + figure(size), 0);
}

/** Returns the bytes of `count` average entries. */
export function bytesOf({ entries, bytes }: PartSize, count: number): number {
  return entries === 0 ? 0 : (bytes * count) / entries;
}

/** Formats a size, such as "12.5 MiB". */
export function formatBytes(bytes: number): string {
  return `${(bytes / 2 ** 20).toFixed(1)} MiB`;
}
