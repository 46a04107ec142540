import {
  type Any,
  type ErrorReason,
  ErrorInfo,
  type Status as RpcStatus,
  RetryInfo,
  Status,
} from "@coatcheck/proto";
import { Metadata, type ServiceError, status as GrpcCode } from "@grpc/grpc-js";

import { millisToDuration } from "../../codec/convert.js";
import {
  StoreBehindError,
  StoreFullError,
  StoreUnavailableError,
  UnsupportedSchemaError,
  KeyUnavailableError,
} from "../../store/store-error.js";

/*
 * Turns errors into gRPC statuses. Nothing else does.
 *
 * A caller can act on three things: the code (is a retry any use), the reason
 * (what exactly, from the closed enum of the contract) and whether the call was
 * applied. All three travel as `google.rpc.Status` in the trailer
 * `grpc-status-details-bin`, where every gRPC library looks for them. The
 * sentence is for people.
 *
 * The text of an error of the store or of the runtime never goes on the wire: a driver's
 * message names hosts, keys and arguments. An error that is not recognised here becomes
 * INTERNAL with one fixed sentence, and the caller of `toRpcError` logs it (S-44).
 */

/** The machine-readable cause of a failed call, as `ErrorInfo.reason` has it. */
type ErrorReasonName = Exclude<keyof typeof ErrorReason, "UNSPECIFIED">;

/** The details of a failed call that its caller is told beyond the reason. */
interface RpcErrorDetails {
  /** Values for machines: ids, field names and bounds. Never a token. */
  readonly metadata?: Readonly<Record<string, string>>;
  /** The time that the caller should wait before it tries again, in ms. */
  readonly retryAfterMs?: number;
}

/** A failed call as the caller will see it. The message goes on the wire. */
export class RpcError extends Error {
  override readonly name = "RpcError";
  readonly code: GrpcCode;
  readonly reason: ErrorReasonName;
  readonly details: RpcErrorDetails;

  constructor(reason: ErrorReasonName, message: string, details: RpcErrorDetails = {}) {
    super(message);
    this.code = CODES[reason];
    this.reason = reason;
    this.details = details;
  }
}

/** The domain of every `ErrorInfo`. */
const ERROR_DOMAIN = "coatcheck";

/** The trailer that carries `google.rpc.Status`. */
const STATUS_DETAILS_TRAILER = "grpc-status-details-bin";

// A lost store connection is tried again within this time, so that asking sooner is no use.
const STORE_RETRY_MS = 100;

const CODES: Readonly<Record<ErrorReasonName, GrpcCode>> = {
  INVALID_FIELD: GrpcCode.INVALID_ARGUMENT,
  REQUEST_ID_REUSED: GrpcCode.INVALID_ARGUMENT,
  REQUEST_SUPERSEDED: GrpcCode.FAILED_PRECONDITION,
  SESSION_NOT_FOUND: GrpcCode.NOT_FOUND,
  SESSION_NOT_LIVE: GrpcCode.FAILED_PRECONDITION,
  VERSION_CONFLICT: GrpcCode.ABORTED,
  SESSION_LIMIT_REACHED: GrpcCode.FAILED_PRECONDITION,
  EXCEPT_SESSION_NOT_LIVE: GrpcCode.FAILED_PRECONDITION,
  SUBJECT_ALREADY_BOUND: GrpcCode.FAILED_PRECONDITION,
  RECOVERY_NOT_ALLOWED: GrpcCode.FAILED_PRECONDITION,
  RATE_LIMITED: GrpcCode.RESOURCE_EXHAUSTED,
  OVERLOADED: GrpcCode.RESOURCE_EXHAUSTED,
  TOO_MANY_CUTOFFS: GrpcCode.RESOURCE_EXHAUSTED,
  STORE_FULL: GrpcCode.RESOURCE_EXHAUSTED,
  STORE_UNAVAILABLE: GrpcCode.UNAVAILABLE,
  STORE_OUTCOME_UNKNOWN: GrpcCode.UNAVAILABLE,
  BEHIND: GrpcCode.UNAVAILABLE,
  KEY_UNAVAILABLE: GrpcCode.UNAVAILABLE,
  WATCHER_TOO_SLOW: GrpcCode.RESOURCE_EXHAUSTED,
  WRONG_DEPLOYMENT: GrpcCode.INVALID_ARGUMENT,
  DRAINING: GrpcCode.UNAVAILABLE,
  NOT_IMPLEMENTED: GrpcCode.UNIMPLEMENTED,
  INTERNAL: GrpcCode.INTERNAL,
  UNSUPPORTED_SCHEMA: GrpcCode.UNAVAILABLE,
  CALLER_NOT_ALLOWED: GrpcCode.PERMISSION_DENIED,
  CALLER_UNKNOWN: GrpcCode.UNAUTHENTICATED,
  TOO_MANY_WATCHERS: GrpcCode.RESOURCE_EXHAUSTED,
  UNKNOWN_POLICY: GrpcCode.INVALID_ARGUMENT,
  NOT_STARTED: GrpcCode.DEADLINE_EXCEEDED,
  TENANT_LIMIT_REACHED: GrpcCode.RESOURCE_EXHAUSTED,
  SESSION_STILL_LIVE: GrpcCode.FAILED_PRECONDITION,
};

/** The error of a call that was never started, because nobody waits for it any more. */
export class NotStartedError extends RpcError {
  override readonly code: GrpcCode;

  constructor(cancelled: boolean) {
    super(
      "NOT_STARTED",
      cancelled
        ? "The call was cancelled before it was processed; nothing was applied"
        : "The deadline passed before the call was processed; it is safe to retry",
    );
    this.code = cancelled ? GrpcCode.CANCELLED : GrpcCode.DEADLINE_EXCEEDED;
  }
}

/** Turns a thrown value into what the caller may see. Unknown errors become INTERNAL. */
export function toRpcError(error: unknown): RpcError {
  if (error instanceof RpcError) {
    return error;
  }
  return fromStore(error) ?? internalError();
}

/** Creates the error for an unexpected failure. Its message reveals nothing about the cause. */
export function internalError(): RpcError {
  return new RpcError(
    "INTERNAL",
    "Internal error; the call may or may not have been applied. To find the cause, search " +
      "the authority's log for the log_id in the error details",
  );
}

function fromStore(error: unknown): RpcError | undefined {
  if (error instanceof StoreUnavailableError) {
    return error.applied === "no" ? storeUnavailable() : storeOutcomeUnknown();
  }
  if (error instanceof KeyUnavailableError) {
    return new RpcError(
      "KEY_UNAVAILABLE",
      "This authority instance has no key that decrypts the session's attributes; retry on " +
        "another instance or add the key to encryption.keys",
      {
        metadata: { session_id: error.sessionId, key_id: error.keyId },
      },
    );
  }
  if (error instanceof StoreFullError) {
    return new RpcError(
      "STORE_FULL",
      "The session store is full; nothing was applied. Retry after sessions expire or " +
        "capacity is added",
    );
  }
  if (error instanceof StoreBehindError) {
    return new RpcError(
      "BEHIND",
      "This authority instance has not caught up with min_revision yet; retry, preferably on " +
        "another instance",
    );
  }
  if (error instanceof UnsupportedSchemaError) {
    return new RpcError(
      "UNSUPPORTED_SCHEMA",
      "The session store holds data from a newer Coatcheck version; upgrade this authority " +
        "instance or retry on another",
    );
  }
  return undefined;
}

function storeUnavailable(): RpcError {
  return new RpcError(
    "STORE_UNAVAILABLE",
    "The session store is unavailable; nothing was applied, so the call is safe to retry",
    {
      retryAfterMs: STORE_RETRY_MS,
    },
  );
}

function storeOutcomeUnknown(): RpcError {
  return new RpcError(
    "STORE_OUTCOME_UNKNOWN",
    "The session store did not confirm the call, so it may or may not have been applied; " +
      "retry it, with the same request_id if it has one",
    { retryAfterMs: STORE_RETRY_MS },
  );
}

/** Makes the error that grpc-js sends: code, sentence, and the details in the trailer. */
export function toServiceError(error: RpcError): ServiceError {
  const metadata = new Metadata();
  metadata.set(STATUS_DETAILS_TRAILER, Buffer.from(Status.encode(toRpcStatus(error)).finish()));
  return Object.assign(new Error(error.message), {
    code: error.code,
    details: error.message,
    metadata,
  });
}

/** Makes the message that a batch carries for an item that failed alone. */
export function toRpcStatus(error: RpcError): RpcStatus {
  const info = ErrorInfo.create({
    reason: error.reason,
    domain: ERROR_DOMAIN,
    metadata: new Map(Object.entries(error.details.metadata ?? {})),
  });
  const details = [anyOf("google.rpc.ErrorInfo", ErrorInfo.encode(info).finish())];
  if (error.details.retryAfterMs !== undefined) {
    const retry = RetryInfo.create({ retryDelay: millisToDuration(error.details.retryAfterMs) });
    details.push(anyOf("google.rpc.RetryInfo", RetryInfo.encode(retry).finish()));
  }
  return Status.create({ code: error.code, message: error.message, details });
}

function anyOf(typeName: string, value: Uint8Array): Any {
  return { typeUrl: `type.googleapis.com/${typeName}`, value: Buffer.from(value) };
}
