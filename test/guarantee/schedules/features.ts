/** The things that a schedule may come to, so that a test can tell that they happened. */
export const FEATURES = [
  "an answer from memory",
  "an answer of the authority",
  "a refusal from memory",
  "a lease renewed",
  "a reset",
  "an end by the other client",
  "events in a message that the client does not know",
  "a Sync elsewhere than the stream",
  "a replica behind the client",
  "an end lost in a failover",
  "an end said again",
  "a client that stood still",
  "a wall clock stepped",
  "an event of another tenant withheld",
  "a session of another tenant asked about",
] as const;

/** One of `FEATURES`. */
export type Feature = (typeof FEATURES)[number];
