/** The result of one step of the sweep that marks the sessions covered by a cutoff as revoked. */
export interface SweepResult {
  /** The number of sessions that this step marked as revoked. */
  readonly swept: number;
  /** The time until the next step is due, in ms, or undefined if the sweep is complete. */
  readonly nextInMs: number | undefined;
}

/**
 * The result of erasing a session. `not-ended` means that the session is neither revoked nor
 * recorded as expired, so nothing was deleted.
 */
export type EraseResult = "erased" | "absent" | "not-ended";
