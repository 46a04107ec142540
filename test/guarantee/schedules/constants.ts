import type { RevocationCause } from "#server/store/commands/revoke-sessions.ts";

/** The staleness bound L of the schedules, in ms. */
export const L_MS = 3_000;

/** Two partitions, so that confusing them causes a failure. */
export const PARTITIONS = [0, 1] as const;

export const SESSION_LIFETIME_MS = 20_000;
/** The lifetime of the sessions and delegation tokens that outlast the trust in a key. */
export const LONG_LIFETIME_MS = 600_000;
/** How long a client may rely on a removed delegation key (P-150). */
export const KEY_BOUND_MS = 60_000;

export const CAUSE: RevocationCause = {
  reason: "admin",
  initiatingEntity: "admin",
  reasonAdmin: "",
  reasonUser: "",
};

/** Both tenants use the same subject names, in the same partitions. */
export const TENANTS = ["acme", "globex"] as const;
