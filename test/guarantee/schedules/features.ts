/** Situations that a schedule can reach. The test checks that each occurs often enough. */
export const FEATURES = [
  "a cache hit",
  "an accepted response",
  "an own update cached",
  "a cached refusal",
  "a stale result",
  "a delegation token on its session token's entry",
  "a delegation token accepted after a periodic rotation",
  "a delegation token of a removed key accepted",
  "a delegation token rejected",
  "a lease renewed",
  "a reset",
  "a revocation by the other client",
  "events in a message that the client does not know",
  "a Sync and a stream on different instances",
  "an instance behind the client",
  "a revocation lost in a failover",
  "a revocation replayed",
  "a suspended client",
  "a wall clock stepped",
  "an event of another tenant withheld",
  "a validation of another tenant's session",
] as const;

export type Feature = (typeof FEATURES)[number];
