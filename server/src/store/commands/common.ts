/**
 * Identifies a mutation, so that retries within ten minutes are idempotent. The store looks it up
 * before it changes anything.
 */
export interface IdempotentRequest {
  /**
   * The idempotency key: a digest of the method, the tenant or session id, the request id and, if
   * present, the presented token and the trigger.
   */
  readonly key: string;
  /**
   * A digest of the arguments that determine the effect. It detects a request id that is reused for
   * a different request.
   */
  readonly argumentsDigest: string;
}

/** The result if a request id was already used with different arguments. Nothing was applied. */
export interface RequestIdReused {
  readonly kind: "request-id-reused";
}

/** The shared instance of `RequestIdReused`. */
export const REQUEST_ID_REUSED: RequestIdReused = { kind: "request-id-reused" };

/** The part of a mutation that names its caller. */
export interface Audited {
  /** If undefined, the change is not written to the audit trail. */
  readonly audit?: AuditOrigin | undefined;
}

/** The RPC method and caller that the audit trail records for a change. */
export interface AuditOrigin {
  /** The full method name, `coatcheck.v1.SessionService/RevokeSession`. */
  readonly method: string;
  /** The name of the calling service, or "local" if no callers are configured. */
  readonly caller: string;
  /** The service and instance that a create request reported as the session's origin. */
  readonly origin?: string | undefined;
}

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
