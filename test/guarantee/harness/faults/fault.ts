import { spawnSync } from "node:child_process";

import type { SystemUnderTest } from "../deployment/deployment.ts";

/** A process or link that a fault affects. A link is named after its client. */
interface FaultTarget {
  readonly name: string;
  /** Undefined for a link. */
  readonly pid?: number;
}

export interface ActiveFault {
  readonly hits: readonly FaultTarget[];
  /**
   * Reports whether the fault took effect. It is called before `end` and, if it returned false,
   * again after recovery.
   */
  readonly hasHit: () => Promise<boolean> | boolean;
  /** Ends the fault without waiting for the system to recover. */
  readonly end: () => Promise<void> | void;
}

export interface Fault {
  readonly name: string;
  /** Its rows in docs/internals/faults.md. */
  readonly rows: string;
  /** @default 2 L */
  readonly lastsMs?: number;
  /**
   * The data that Redis may lack afterwards: `unreplicated` writes, the latest `writes`, or all
   * `sessions`. The authority replays the revocations that it knew of.
   */
  readonly loses?: "unreplicated" | "writes" | "sessions";
  /** True if the fault may make sessions expire early. */
  readonly expires?: boolean;
  /** True if Redis's clock jumps forward, when the fault begins or when it ends. */
  readonly stepsRedisClock?: boolean;
  /**
   * True if all authority instances are down for a while, so that none advances the store's time.
   */
  readonly stopsTime?: boolean;
  /** True if the system must serve every kind of call before the fault ends. */
  readonly isTolerated?: boolean;
  /** Returns a reason if this machine cannot inject the fault. */
  readonly skipReason?: () => string | undefined;
  begin(system: SystemUnderTest, random: () => number): Promise<ActiveFault> | ActiveFault;
}

/** Returns a skip reason if `program` is not installed. */
export function missingProgram(program: string): string | undefined {
  const { status } = spawnSync(program, ["--version"]);
  return status === 0 ? undefined : `${program} is not installed`;
}

/** One injected fault, up to the start of the next. Times are on the monotonic clock. */
export interface Episode {
  readonly fault: Fault;
  readonly hits: readonly FaultTarget[];
  /** True if there was evidence that the fault took effect. */
  readonly hasHit: boolean;
  readonly beganMs: number;
  readonly endedMs: number;
  /** When the system had recovered: every cache was fresh and every kind of call had succeeded. */
  readonly wellMs: number;
}

/** Returns undefined for a time before the first fault. */
export function episodeAt(episodes: readonly Episode[], atMs: number): Episode | undefined {
  return episodes.findLast(({ beganMs }) => beganMs <= atMs);
}
