/** The RPC method and caller that the audit trail records for a change. */
export interface AuditOrigin {
  /** The full method name, `coatcheck.v1.SessionService/RevokeSession`. */
  readonly method: string;
  /** The name of the calling service, or "local" if no callers are configured. */
  readonly caller: string;
  /** The service and instance that a create request reported as the session's origin. */
  readonly origin?: string | undefined;
}
