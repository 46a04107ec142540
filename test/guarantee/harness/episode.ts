import type { Fault, Hit } from "./faults/fault.js";

/** One fault of a run, from its beginning to the next one's. Instants of the machine's clock, in ms. */
export interface Episode {
  readonly fault: Fault;
  readonly hits: readonly Hit[];
  /** There was proof that the world went wrong as the fault says. */
  readonly hasHit: boolean;
  readonly beganMs: number;
  readonly endedMs: number;
  /** Every service's memory may be trusted again, and every kind of call succeeds. */
  readonly wellMs: number;
}

/** Finds the fault in whose time an instant lies; undefined before the first. */
export function episodeAt(episodes: readonly Episode[], atMs: number): Episode | undefined {
  return episodes.findLast(({ beganMs }) => beganMs <= atMs);
}
