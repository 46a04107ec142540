import type { RotationTrigger, SessionEnd, ValidationOutcome } from "../../session/outcome.ts";
import type { Revision } from "../../session/revision.ts";
import type { StatedAuthentication } from "../../session/rules/checks.ts";
import type { Audited, Conditional, IdempotentRequest, RequestIdReused } from "./common.ts";
import type { SessionRecord } from "./session-record.ts";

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
  readonly dataUpdate:
    | {
        readonly data: Buffer;
        readonly expectedVersion: number;
        readonly authentication: StatedAuthentication;
      }
    | undefined;
  readonly request: IdempotentRequest | undefined;
  readonly eventId: string;
}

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

/** A command to end an anonymous session because a new session replaces it. */
export interface ReplaceCommand extends Audited {
  readonly sessionId: string;
  /** The digest of the presented token, which must not be retired. */
  readonly presentedDigest: string;
  readonly successorId: string;
  readonly eventId: string;
}

export type ReplaceResult =
  /** The session was replaced by this successor, either now or in an earlier call. */
  | { readonly kind: "replaced"; readonly revision: Revision }
  | {
      readonly kind: "refused";
      readonly outcome: ValidationOutcome;
      readonly end: SessionEnd | undefined;
    };
