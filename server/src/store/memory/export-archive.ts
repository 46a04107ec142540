import type { ArchiveBatch, ArchiveStep } from "../archive.js";
import type { MemoryPartition } from "./partition/memory-partition.js";

/** Returns the next batch of ended sessions to write to the archive, oldest first. */
export function exportArchive(
  partition: MemoryPartition,
  step: ArchiveStep,
): ArchiveBatch | undefined {
  return partition.archive.step(step, partition.now());
}
