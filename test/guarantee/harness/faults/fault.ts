import { spawnSync } from "node:child_process";

import type { Site } from "../deployment/deployment.js";

/** A process or link that a fault hit. A link is named by the end that it leaves. */
interface Hit {
  readonly name: string;
  /** The process; undefined for a link. */
  readonly pid?: number;
}

/** A fault that has begun. */
export interface Begun {
  readonly hits: readonly Hit[];
  /**
   * Tells if the world went wrong as the fault's name says. It is asked before the end, and if it was
   * not so yet, again once all is well.
   */
  readonly hasHit: () => Promise<boolean> | boolean;
  /** Ends the fault. What it broke may still take its time to come back. */
  readonly end: () => Promise<void> | void;
}

/** A way in which the world goes wrong. */
export interface Fault {
  readonly name: string;
  /** Its rows in docs/internals/faults.md. */
  readonly rows: string;
  /** The time for which it lasts, in ms. @default 2 L */
  readonly lastsMs?: number;
  /**
   * The data that Redis may lack afterwards: the `unreplicated`, the latest `writes`, or all
   * `sessions`. The authority says revocations again where it knew of them.
   */
  readonly loses?: "unreplicated" | "writes" | "sessions";
  /** True if sessions may expire early by it. */
  readonly expires?: boolean;
  /** True if no replica of the authority runs for a while, which would carry the partitions' time on. */
  readonly stopsTime?: boolean;
  /** The reason for which this machine cannot have it; undefined if it can. */
  readonly impossible?: () => string | undefined;
  begin(site: Site, random: () => number): Promise<Begun> | Begun;
}

/** The reason for which a fault cannot be had that needs a program; undefined if it is there. */
export function lackOf(program: string): string | undefined {
  const { status } = spawnSync(program, ["--version"]);
  return status === 0 ? undefined : `${program} is not installed`;
}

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
