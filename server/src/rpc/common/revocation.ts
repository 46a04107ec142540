import { fromWireEntity, fromWireReason, toWireReason } from "../../session/codec/convert.ts";
import type { RevocationReason } from "../../session/outcome.ts";
import type { RevocationCause } from "../../store/commands/revoke-sessions.ts";

export interface RevocationCounters {
  countEvents(events: number): void;
  /**
   * Counts revoked sessions and their events, by default one each. For a bulk revocation, the number
   * of sessions is the store's estimate.
   */
  countRevoked(reason: RevocationReason, sessions: number, events?: number): void;
}

/** The fields that every revoking request has for its cause. */
interface CauseFields {
  readonly reason: number;
  readonly initiatingEntity: number;
  readonly reasonAdmin: string;
  readonly reasonUser: string;
}

/** Reads the cause of a revocation. The request rules have already checked its enum values. */
export function causeOf(fields: CauseFields): RevocationCause {
  return {
    reason: fromWireReason(fields.reason) ?? "unspecified",
    initiatingEntity: fromWireEntity(fields.initiatingEntity) ?? "unspecified",
    reasonAdmin: fields.reasonAdmin,
    reasonUser: fields.reasonUser,
  };
}

/** Returns the cause as strings, for the arguments digest in the idempotency record. */
export function causeEffect(fields: CauseFields): string[] {
  return [
    String(toWireReason(causeOf(fields).reason)),
    String(fields.initiatingEntity),
    fields.reasonAdmin,
    fields.reasonUser,
  ];
}
