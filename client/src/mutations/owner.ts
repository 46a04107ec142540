import { argumentError, InvalidArgumentError } from "../base/invalid-argument.ts";

/**
 * The subject of existing sessions: a string, or a safe integer or `bigint` that stands for its
 * decimal digits.
 */
export type SubjectLike = string | number | bigint;

/** The owner of a new session: either a subject, or `anonymous: true`. */
export type SessionOwner =
  | {
      /** The user that the session belongs to, 1 to 256 bytes. */
      readonly subject: string;
      /** Must be `false` or omitted if there is a subject. */
      readonly anonymous?: false;
    }
  | {
      /** Must be omitted for an anonymous session. */
      readonly subject?: undefined;
      /** Creates an anonymous session, which `rotate` can later bind to a subject. */
      readonly anonymous: true;
    };

/**
 * Restricts a call to sessions of one owner. Any other session is treated as not found. Use it when
 * the session id comes from a user, so that users cannot read or revoke each other's sessions.
 */
export interface OwnerCondition {
  /**
   * The subject that the session must belong to, 1 to 256 bytes. By default, any session of the
   * tenant matches. An explicit `undefined` is an error.
   */
  readonly subject?: SubjectLike;
  /** If `true`, the session must be anonymous. It cannot be combined with `subject`. */
  readonly anonymous?: boolean;
}

/** The owner of a new session, as passed to `create`. */
export interface GivenOwner {
  /**
   * The user that the session belongs to, 1 to 256 bytes. Omit it to create an anonymous session.
   */
  readonly subject?: string | undefined;
  /**
   * If `true`, the session is anonymous until `rotate` binds it to a subject. It cannot be combined
   * with `subject`.
   */
  readonly anonymous?: boolean;
}

/**
 * Returns the subject of a new session, or an empty string for an anonymous one, which is the
 * default.
 */
export function ownerToCreate(options: GivenOwner): string {
  return "subject" in options || "anonymous" in options ? namedOwner(options) : "";
}

/**
 * Returns the required subject: an empty string for anonymous, or undefined if any owner is
 * accepted.
 */
export function expectedOwner(options: OwnerCondition): string | undefined {
  if (!("subject" in options) && options.anonymous !== true) return undefined;
  return namedOwner(options);
}

/**
 * Rejects `subject: undefined`. It is probably a mistake, such as a login form without a name, and
 * must neither create a session nor turn off an owner check.
 */
function namedOwner({ subject, anonymous }: GivenOwner | OwnerCondition): string {
  if (anonymous === true) {
    if (subject !== undefined) throw conflictingOwners();
    return "";
  }
  if (subject !== undefined) return String(subject);
  throw new InvalidArgumentError(
    "subject",
    "a non-empty string, or `anonymous: true` instead; received undefined",
  );
}

function conflictingOwners(): InvalidArgumentError {
  return argumentError(
    "anonymous",
    "Cannot combine subject and `anonymous: true`. Pass only one of them",
  );
}
