/** The result of one step of the sweep that marks the sessions covered by a cutoff as revoked. */
export interface SettleResult {
  /** The number of sessions that this step marked as revoked. */
  readonly settled: number;
  /** The time until the next step is due, in ms, or undefined if the sweep is complete. */
  readonly nextInMs: number | undefined;
}
