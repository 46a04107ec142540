import type { AuditOrigin } from "./audit-origin.js";

/**
 * Identifies a mutation, so that retries within ten minutes are idempotent. The store looks it up
 * before it changes anything.
 */
export interface RequestRecord {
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
