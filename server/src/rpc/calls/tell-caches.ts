import type { RevokeCommand, RevokeResult } from "../../store/commands/revoke-session.js";
import type { SessionStore } from "../../store/session-store.js";
import type { RateLimits } from "../admission/rate-limits.js";

/** The parts that tell caches of a session without a record. */
export interface TellingEnvironment {
  readonly store: SessionStore;
  readonly rates: Pick<RateLimits, "admitEmptyRevocation">;
  readonly counters: { countEvents(events: number): void };
}

/**
 * Repeats a revocation that found no record, and has caches ask anew about the session (R1). Rejects
 * with RATE_LIMITED where the caller has had too many of these: an OK would promise what is not so.
 */
export async function tellCaches(
  { store, rates, counters }: TellingEnvironment,
  command: RevokeCommand,
  callerKey: string,
): Promise<RevokeResult> {
  const events = command.precondition?.tenantIds?.length ?? 1;
  await rates.admitEmptyRevocation(callerKey, events);
  const result = await store.revoke({ ...command, tellsCaches: true });
  if (result.kind === "told") counters.countEvents(events);
  return result;
}
