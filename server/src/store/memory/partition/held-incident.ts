import type { IncidentMode } from "../../incident.js";

/**
 * A partition's stored incident mode, which may have expired, and the rank of the call that set it.
 * The rank orders concurrent calls.
 */
export interface HeldIncident {
  readonly mode: (Omit<IncidentMode, "leftMs"> & { readonly endsAtMs: number }) | undefined;
  readonly rank: number;
}

/** Returns the incident mode that is in effect at `nowMs`, or undefined if there is none. */
export function runningIncident({ mode }: HeldIncident, nowMs: number): IncidentMode | undefined {
  if (mode === undefined || mode.endsAtMs <= nowMs) return undefined;
  const { endsAtMs, ...shown } = mode;
  return { ...shown, leftMs: endsAtMs - nowMs };
}
