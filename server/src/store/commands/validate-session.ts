import type { SessionEnd, ValidationOutcome } from "../../session/outcome.ts";
import type { Revision } from "../../session/revision.ts";
import type {
  AuthenticationRequirements,
  BindingField,
  PresentedDevice,
} from "../../session/rules/checks.ts";
import type { SessionRecord } from "./session-record.ts";

export interface ValidateCommand {
  readonly sessionId: string;
  /** SHA-256 of the token in lower-case hex. It is ignored if `tokenFamily` is set. */
  readonly tokenDigest: string;
  /**
   * Checks a followed session without its token: the session must still have this token family. The
   * family is the revision of the creation or of the last non-periodic rotation.
   */
  readonly tokenFamily?: Revision | undefined;
  readonly tenantId: string;
  /** True if a successful validation counts as activity and extends the idle deadline. */
  readonly touch: boolean;
  /** The session's client id must be one of these. An empty list accepts any. */
  readonly audienceClientIds: readonly string[];
  readonly binding: PresentedDevice | undefined;
  readonly requirements: AuthenticationRequirements | undefined;
  /** If the log has not reached this revision, the call rejects with `StoreBehindError`. */
  readonly minRevision: Revision | undefined;
}

/**
 * The result of validating one token. The checks run in this order: existence, tenant, secret,
 * audience, recorded end, cutoffs, absolute deadline, idle deadline, retired token, binding, and
 * requirements (AAL and AMR, then age).
 *
 * The outcome is `rotated` for a retired token, for a token family that differs or is unknown, and
 * for a session that ended with the reason `replaced`.
 */
export interface ValidateReply {
  readonly outcome: ValidationOutcome;
  /** The head of the log at the time of the validation. */
  readonly asOf: Revision;
  /** The session, if the outcome is `valid`. */
  readonly record: SessionRecord | undefined;
  /** The time of authentication, if the outcome is `valid` and the login service stated it. */
  readonly authenticatedAtMs: number | undefined;
  /**
   * The remaining grace period, if the outcome is `valid` and a periodic rotation has replaced the
   * token.
   */
  readonly graceLeftMs: number | undefined;
  /** The session's token family, if the outcome is `valid` and the record has one. */
  readonly tokenFamily: Revision | undefined;
  /**
   * When and why the session ended, if it has. With the outcome `rotated`, it is set only if
   * another session replaced this one.
   */
  readonly end: SessionEnd | undefined;
  /**
   * The remaining recovery window. It is set only for a `tokenFamily` check of a recoverable
   * session that expired through inactivity.
   */
  readonly recoverableForMs?: number | undefined;
  readonly bindingWarnings: readonly BindingField[];
  /** The whole ms until a touch would change the session. It is 0 unless the outcome is `valid`. */
  readonly touchDueInMs: number;
}
