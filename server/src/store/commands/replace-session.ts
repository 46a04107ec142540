import type { SessionEnd, ValidationOutcome } from "../../session/outcome.js";
import type { Revision } from "../../session/revision.js";
import type { Audited } from "./request.js";

/** A command to end an anonymous session because a new session replaces it. */
export interface ReplaceCommand extends Audited {
  readonly sessionId: string;
  /** The digest of the presented token, which must be valid for the live session. */
  readonly presentedDigest: string;
  readonly successorId: string;
  readonly eventId: string;
}

/** The result of a replacement. */
export type ReplaceResult =
  /** The session was replaced by this successor, either now or in an earlier call. */
  | { readonly kind: "replaced"; readonly revision: Revision }
  | {
      readonly kind: "refused";
      readonly outcome: ValidationOutcome;
      readonly end: SessionEnd | undefined;
    };
