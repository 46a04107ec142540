import { PARTITION_COUNT } from "./partition.ts";
import type { Revision } from "./revision.ts";

/** A marker: the store's time, and then each partition's generation and sequence, in base 36. */
export const LOGIN_MARKER = new RegExp(
  String.raw`^[\da-z]{1,10}(?:\.[\da-z]{1,11}-[\da-z]{1,10}){${PARTITION_COUNT}}$`,
);

/** The start of a login in its partition. */
export interface LoginStart {
  readonly atMs: number;
  readonly revision: Revision;
}

/** A partition without a head gets generation 0, which no log has. */
export function formatMarker(atMs: number, heads: ReadonlyMap<number, Revision>): string {
  const positions = Array.from({ length: PARTITION_COUNT }, (_, partition) => {
    const { generation = 0, sequence = 0 } = heads.get(partition) ?? {};
    return `${generation.toString(36)}-${sequence.toString(36)}`;
  });
  return [atMs.toString(36), ...positions].join(".");
}

/** Reads a marker that matches `LOGIN_MARKER`. */
export function parseMarker(marker: string, partition: number): LoginStart {
  const [atMs = 0, ...positions] = marker.split(/[.-]/).map((part) => Number.parseInt(part, 36));
  const [generation = 0, sequence = 0] = positions.slice(2 * partition);
  return { atMs, revision: { partition, generation, sequence } };
}
