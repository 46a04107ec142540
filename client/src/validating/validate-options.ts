import type { Revision } from "../base/revision.js";

/**
 * The client that presented the token, compared with the session's device as its policy says.
 * Null is a header that the request does not have, the same as absent; so is what is no text,
 * such as the list that a parameter sent twice becomes, and an address of more than 64 bytes.
 */
export interface PresentedBinding {
  readonly ipAddress?: string | null;
  readonly userAgent?: string | null;
  readonly deviceId?: string | null;
}

/** Requirements on a session beyond being alive. All must hold; a fact that is unknown does not. */
export interface Requirements {
  /** The least authenticator assurance level, 0 to 3. */
  readonly minAal?: number;
  /** The greatest age of the authentication, in ms. */
  readonly maxAuthAgeMs?: number;
  /** Methods that must all have been used, as in RFC 8176. */
  readonly requiredAmr?: readonly string[];
}

/**
 * Conditions that a validation checks beyond the token, at every hit and every answer. A call
 * without `requirements` has none; a requirement, or an audience, that is given and missing is
 * refused, because nothing would be checked.
 */
export interface Conditions {
  /** The clients, at least one, of which the session must be; otherwise it is `not-found`. */
  readonly audienceClientIds?: readonly string[];
  readonly binding?: PresentedBinding;
  readonly requirements?: Requirements;
}

/** The options of a validation. */
export interface ValidateOptions extends Conditions {
  /**
   * The tenant that the session must be of, one of the client's; otherwise it is `not-found`.
   *
   * @default the client's, if it has only one
   */
  readonly tenantId?: string;
  /**
   * True if this counts as a use of the session.
   *
   * @default true
   */
  readonly touch?: boolean;
  /** The least revision of the answer: one that some other call returned. */
  readonly minRevision?: Revision;
  /**
   * The greatest age of an answer from memory that this call accepts if the
   * authority cannot be asked, in ms, up to 30,000. Such answers are of kind
   * `stale`, are counted, and are visible to the authority's operators.
   *
   * @default 0: never
   */
  readonly maxStaleOnErrorMs?: number;
  /** Ends this caller's waiting, with `unavailable`, and nobody else's. */
  readonly signal?: AbortSignal;
}
