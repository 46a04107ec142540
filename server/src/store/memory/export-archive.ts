import type { ArchiveBatch, ArchiveStep } from "../archive.js";
import type { MemoryPartition } from "./partition/memory-partition.js";

/** Hands out the ended sessions that have waited longest. */
export function exportArchive(
  partition: MemoryPartition,
  step: ArchiveStep,
): ArchiveBatch | undefined {
  return partition.archive.step(step, partition.now());
}
