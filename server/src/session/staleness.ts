/**
 * The range and default of the staleness bound L, in ms. L is the longest time for which a cache
 * may accept a revoked session. Below the minimum, sending a Sync every L/3 would cost more than
 * cache hits save.
 */
export const MAX_STALENESS_MS = { min: 500, default: 3000, max: 60_000 } as const;
