import type { InitiatingEntity, RevocationReason } from "../../session/outcome.js";

/** Why a session is revoked, and who initiated it. */
export interface RevocationCause {
  readonly reason: RevocationReason;
  readonly initiatingEntity: InitiatingEntity;
  readonly reasonAdmin: string;
  readonly reasonUser: string;
}
