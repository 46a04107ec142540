import type { MemoryPartition } from "./partition/memory-partition.js";

/** Checks whether an unexpired idempotency record exists. */
export function hasRequest(partition: MemoryPartition, key: string): boolean {
  return partition.requests.has(key, partition.now());
}
