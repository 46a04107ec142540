import type { RotationTrigger, SessionEnd, ValidationOutcome } from "../../session/outcome.js";
import type { Revision } from "../../session/revision.js";
import type { StatedFacts } from "../../session/rules/checks.js";
import type { Conditional } from "./precondition.js";
import type { Audited, RequestIdReused, RequestRecord } from "./request.js";
import type { SessionRecord } from "./session-record.js";

/** A command to replace a session's token with a new one, its successor. */
export interface RotateCommand extends Audited, Conditional {
  readonly sessionId: string;
  readonly presentedDigest: string;
  readonly trigger: RotationTrigger;
  readonly successorDigest: string;
  /**
   * The nonce (16 bytes in lower-case hex) from which the new token is derived, together with the
   * presented token.
   */
  readonly nonce: string;
  readonly recoveryDigest: string | undefined;
  /** If true, token reuse is refused as `rotated` instead of revoking the session. */
  readonly harmlessIfLate?: boolean | undefined;
  /**
   * Updated session data, such as a higher AAL, with the version that it is based on. It is never
   * set for a `periodic` rotation.
   */
  readonly raised:
    | { readonly facts: Buffer; readonly expectedVersion: number; readonly checked: StatedFacts }
    | undefined;
  readonly request: RequestRecord | undefined;
  readonly eventId: string;
}

/** The result of a rotation. */
export type RotateResult =
  | {
      readonly kind: "rotated";
      /**
       * The nonce from which the new token is derived. It comes from this command, or from the
       * earlier rotation whose token is returned again.
       */
      readonly nonce: string;
      readonly successorDigest: string;
      readonly revision: Revision;
      readonly record: SessionRecord;
      /**
       * Milliseconds for which the presented token stays valid; 0 unless the trigger is
       * `periodic`.
       */
      readonly previousValidForMs: number;
    }
  | {
      readonly kind: "refused";
      /**
       * The reason for the refusal, which is never `valid`. If this call detected token reuse, it
       * is `revoked` and `revision` is set.
       */
      readonly outcome: ValidationOutcome;
      readonly end: SessionEnd | undefined;
      readonly revision: Revision | undefined;
    }
  | { readonly kind: "version-conflict"; readonly version: number }
  | { readonly kind: "superseded"; readonly sessionId: string }
  | RequestIdReused;
