import type { SessionEnd, ValidationOutcome } from "../../session/outcome.js";
import type { Revision } from "../../session/revision.js";
import type {
  BindingField,
  BindingPresented,
  RequestedRequirements,
} from "../../session/rules/checks.js";
import type { SessionRecord } from "./session-record.js";

/** A token to answer. */
export interface ValidateCommand {
  readonly sessionId: string;
  /** SHA-256 of the token, lower-case hex. Not looked at where `tokenFamily` is given. */
  readonly tokenDigest: string;
  /** The token family that the session must still have, in place of a token. */
  readonly tokenFamily?: Revision | undefined;
  readonly tenantId: string;
  /** True if a VALID outcome counts as a use. */
  readonly touch: boolean;
  /** The clients among which the session's must be; empty: any. */
  readonly audienceClientIds: readonly string[];
  readonly binding: BindingPresented | undefined;
  readonly requirements: RequestedRequirements | undefined;
  /** The reply must be at least this new, or `StoreBehindError`. */
  readonly minRevision: Revision | undefined;
}

/**
 * The answer for one token. Checks in order: exists, tenant, secret, audience,
 * ended (a session ended with reason `replaced` answers `rotated`), cutoffs,
 * absolute deadline, idle deadline, retired token (`rotated`), binding,
 * requirements (aal and amr, then age). A token family that is another one, or not known,
 * stands where a retired token does.
 */
export interface ValidateReply {
  readonly outcome: ValidationOutcome;
  /** The head of the log at which the answer was computed. */
  readonly asOf: Revision;
  /** Only where `outcome` is `valid`. */
  readonly record: SessionRecord | undefined;
  /** Only where `valid`; undefined where the issuer did not say. */
  readonly authenticatedAtMs: number | undefined;
  /** Only where `valid` and the token is a previous one: the rest of its grace. */
  readonly graceLeftMs: number | undefined;
  /** Only where `valid`; undefined where the record does not tell it. */
  readonly tokenFamily: Revision | undefined;
  /** The end of a session that has ended; with `rotated` that of a replaced one. */
  readonly end: SessionEnd | undefined;
  /** Only for a token family, where the session has idled out and can be recovered: for how long. */
  readonly recoverableForMs?: number | undefined;
  readonly bindingWarnings: readonly BindingField[];
}
