/**
 * A condition that the command's session must meet. A session that fails it is reported as
 * nonexistent, even to an idempotent retry, so that an unauthorized caller cannot learn that it
 * exists (S-28). A session's tenant and subject never change, so those conditions still hold for a
 * write that follows a read.
 */
export interface Precondition {
  /**
   * The session must belong to one of these tenants. An empty list matches no session, and
   * undefined matches any.
   */
  readonly tenantIds?: readonly string[] | undefined;
  /**
   * The subject that the session must have. An empty string matches anonymous sessions, and
   * undefined matches any.
   */
  readonly subject?: string | undefined;
  /** If set, the digest that the session's recovery token must have. */
  readonly recoveryDigest?: string | undefined;
}

/** The part of a command that restricts which sessions it may access. */
export interface Conditional {
  /** If undefined, the command may access any session. */
  readonly precondition?: Precondition | undefined;
}
