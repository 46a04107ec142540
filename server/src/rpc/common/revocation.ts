import { fromWireEntity, fromWireReason, toWireReason } from "../../session/codec/convert.js";
import type { RevocationCause } from "../../store/commands/revoke-sessions.js";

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
