/** The time limits of the SDK clients and in-process authority instances that a test starts. */
export interface Timing {
  readonly client: { readonly deadlineMs: number };
  /** The deadlines of Syncs and validations are fractions of the staleness bound. */
  readonly authority: { readonly maxStalenessMs: number };
}

/**
 * The default of tests. A stall of a few seconds fails no call and expires no lease. A client learns
 * the bound from its first Sync, so a validation before `ready()` still has a deadline of 1.5 s.
 */
export const LONG_TIMING: Timing = {
  client: { deadlineMs: 30_000 },
  authority: { maxStalenessMs: 30_000 },
};

/** The product's defaults, for a test that waits for a deadline, a Sync or the staleness bound. */
export const PRODUCTION_TIMING: Timing = {
  client: { deadlineMs: 1_000 },
  authority: { maxStalenessMs: 3_000 },
};
