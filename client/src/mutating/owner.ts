import { InvalidArgumentError } from "../base/invalid-argument.js";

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

/**
 * Reads whose session to create; empty for nobody's. A subject that is missing by mistake, as
 * in a login form without a name, must not log anybody in.
 */
export function ownerToCreate({ subject, anonymous }: OwnerCondition): string {
  if (anonymous === true) {
    if (subject !== undefined) throw bothGiven();
    return "";
  }
  if (subject !== undefined) return subject;
  throw new InvalidArgumentError("subject", "a subject, or `anonymous: true` in its place");
}

/**
 * Reads the owner that a session must have; empty for nobody's, undefined for anybody's. A
 * subject that is given and missing would switch the check off, so it is refused.
 */
export function expectedOwner(options: OwnerCondition): string | undefined {
  if (!("subject" in options) && options.anonymous !== true) return undefined;
  return ownerToCreate(options);
}

function bothGiven(): InvalidArgumentError {
  return new InvalidArgumentError("anonymous", "no `subject` beside it: say one of the two");
}
