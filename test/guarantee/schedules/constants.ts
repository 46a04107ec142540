import type { RevocationCause } from "#server/store/commands/revoke-sessions.js";

/** The staleness bound L of the schedules, in ms. */
export const L_MS = 3_000;

/** The partitions of the schedules: two, so that mixing them up shows. */
export const PARTITIONS = [0, 1] as const;

/** The life of every session, in ms. */
export const LIFE_MS = 20_000;

/** The cause of every revocation. */
export const CAUSE: RevocationCause = {
  reason: "admin",
  initiatingEntity: "admin",
  reasonAdmin: "",
  reasonUser: "",
};

/** The tenants. They have subjects of the same names, in the same partitions. */
export const TENANTS = ["acme", "globex"] as const;
