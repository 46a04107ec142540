import { argumentError, InvalidArgumentError } from "../base/invalid-argument.js";

/** The owner of a session to create: a subject, or, said in so many words, nobody. */
export type SessionOwner =
  | {
      /** The subject that the session is for, 1 to 256 bytes. */
      readonly subject: string;
      readonly anonymous?: false;
    }
  | {
      readonly subject?: undefined;
      /** True: the session is nobody's until a rotation binds it to a subject. */
      readonly anonymous: true;
    };

/**
 * The owner that a session must have. Another's session is answered as one that does not
 * exist, so that a page where users end sessions by their ids ends nobody else's.
 */
export interface OwnerCondition {
  /** The subject that the session must be for, 1 to 256 bytes. @default any of the tenant's */
  readonly subject?: string;
  /** True: the session must be anonymous. Not with `subject`. @default false */
  readonly anonymous?: boolean;
}

/** The owner of a session to create, as a caller passes it. */
export interface GivenOwner {
  /** The subject that the session is for, 1 to 256 bytes. @default none: it is anonymous */
  readonly subject?: string | undefined;
  /** True: the session is anonymous until a rotation binds it to a subject. Not with `subject`. */
  readonly anonymous?: boolean;
}

/** Reads whose session to create; empty for an anonymous one, which is the default. */
export function ownerToCreate(options: GivenOwner): string {
  return "subject" in options || "anonymous" in options ? namedOwner(options) : "";
}

/** Reads the owner that a session must have; empty for nobody's, undefined for anybody's. */
export function expectedOwner(options: OwnerCondition): string | undefined {
  if (!("subject" in options) && options.anonymous !== true) return undefined;
  return namedOwner(options);
}

/**
 * Refuses `subject: undefined`. It is probably a mistake, such as a login form without a name, and
 * must neither log anybody in nor switch an owner check off.
 */
function namedOwner({ subject, anonymous }: GivenOwner): string {
  if (anonymous === true) {
    if (subject !== undefined) throw bothGiven();
    return "";
  }
  if (subject !== undefined) return subject;
  throw new InvalidArgumentError(
    "subject",
    "a non-empty string, or `anonymous: true` instead; received undefined",
  );
}

function bothGiven(): InvalidArgumentError {
  return argumentError(
    "anonymous",
    "Cannot combine subject and `anonymous: true`. Pass only one of them",
  );
}
