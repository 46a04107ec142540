import type { AuditOrigin } from "./commands/common.ts";

/** Temporary restrictions that an operator sets for the whole deployment during an incident. */
export interface IncidentMode {
  /**
   * The staleness bound to grant during the incident, in ms, or undefined to keep the configured
   * one.
   */
  readonly maxStalenessMs: number | undefined;
  /** True if clients must neither cache sessions nor use sessions that they have already cached. */
  readonly stopCaching: boolean;
  /** True if no session may be created. */
  readonly stopCreating: boolean;
  /** The time until the incident mode ends automatically, in ms. */
  readonly leftMs: number;
}

/**
 * A command to set the incident mode in one partition. Authority instances learn of it when they
 * next read the log.
 */
export interface SetIncidentCommand extends Omit<IncidentMode, "leftMs"> {
  readonly partition: number;
  /** The duration of the mode, in ms. 0 ends the current mode. */
  readonly lastsMs: number;
  /**
   * Orders concurrent calls, so that the one with the higher rank wins in every partition. A
   * partition ignores a call whose rank it has already reached. See `leads`.
   */
  readonly rank: number;
  /**
   * True if this partition assigns the call's rank, which is then at least `rank` and above every
   * rank that it has seen.
   */
  readonly leads: boolean;
  readonly eventId: string;
  /** Set for only one partition, so that the audit trail records the change once. */
  readonly audit: AuditOrigin | undefined;
  /** The description of the change for the audit trail. */
  readonly reasonAdmin: string;
}

/**
 * The partition's incident mode after the call. It comes from this call, or from one with a higher
 * rank.
 */
export interface SetIncidentResult {
  /** The time on the store's clock at which the mode ends, or undefined if none is active. */
  readonly endsAtMs: number | undefined;
  readonly rank: number;
  /** The largest staleness bound that any instance has granted to caches, in ms. */
  readonly leaseMaxMs: number;
}
