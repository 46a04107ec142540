import type { SheddingClass } from "../../calls/method-table.ts";

/*
 * Defines the order in which calls are shed under overload. Read-only lookups are shed first.
 * Revocations are shed last, and only at full capacity.
 *
 * calls/method-table.ts assigns each method to a class. Syncs are shed after validations because
 * a Sync renews an SDK's lease. Without a lease, the SDK sends every validation to the authority,
 * which worsens the overload. Syncs are still shed before revocations, because any validator can
 * send unlimited Syncs and revocations must get through. Rotations are shed together with
 * validations, because a rejected login leaves a fixated token valid no longer than a login that
 * was never sent.
 */

/** The classes of calls, in the order they are shed. */
export const SHEDDING_CLASSES = [
  "list",
  "create",
  "touch",
  "validate",
  "sync",
  "revoke",
] as const satisfies readonly SheddingClass[];

/**
 * For each class, the load at which shedding starts (`from`) and below which it stops (`until`).
 * The gap prevents flapping when the load is near a threshold. Revocations have no gap, so they are
 * served again as soon as one call fits.
 */
export const SHEDDING_THRESHOLDS: readonly { readonly from: number; readonly until: number }[] = [
  { from: 0.5, until: 0.4 },
  { from: 0.6, until: 0.48 },
  { from: 0.7, until: 0.56 },
  { from: 0.85, until: 0.7 },
  { from: 0.95, until: 0.85 },
  { from: 1, until: 1 },
];

/**
 * For each class, the multiple of `calls_per_caller_max` at which a caller's next call is rejected,
 * counting all of its calls in flight. A caller that floods with other calls thus still has
 * capacity for Syncs, and more for revocations. With the defaults, no single caller can raise the
 * load enough to shed the validations of others.
 */
export const CALLER_LIMIT_FACTORS: Readonly<Record<SheddingClass, number>> = {
  list: 1,
  create: 1,
  touch: 1,
  validate: 1,
  sync: 2,
  revoke: 3,
};
