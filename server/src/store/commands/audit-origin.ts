/** The call that changes something, and its caller. */
export interface AuditOrigin {
  /** The full method name, `coatcheck.v1.SessionService/RevokeSession`. */
  readonly method: string;
  /** The calling service; "local" where none is configured. */
  readonly caller: string;
  /** The service and instance that a creation names as its origin. */
  readonly origin?: string | undefined;
}
