import { randomUUID } from "node:crypto";

import {
  type Any,
  type ErrorReason,
  ErrorInfo,
  type Status as RpcStatus,
  RetryInfo,
  Status,
} from "@coatcheck/proto";
import { Metadata, type ServiceError, status as GrpcCode } from "@grpc/grpc-js";

import { safeStackTrace } from "../base/error-trace.ts";
import type { Log } from "../base/log.ts";
import { millisToDuration } from "../session/codec/convert.ts";
import {
  StoreBehindError,
  StoreFullError,
  StoreUnavailableError,
  UnsupportedSchemaError,
  KeyUnavailableError,
} from "../store/store-error.ts";

/*
 * The only module that converts errors to gRPC statuses.
 *
 * A caller can act on three things: the code (whether a retry can help), the reason (the exact
 * cause, from the `ErrorReason` enum) and whether the call was applied, which the reason implies.
 * They are sent as a `google.rpc.Status` in the standard trailer `grpc-status-details-bin`. The
 * message is for humans.
 *
 * The message of a store or runtime error is never sent, because it can contain hosts, keys and
 * arguments. An unrecognized error becomes INTERNAL with a fixed message, and the caller of
 * `toRpcError` logs it (S-44).
 */

/** The machine-readable cause of a failed call, sent as `ErrorInfo.reason`. */
type ErrorReasonName = Exclude<keyof typeof ErrorReason, "UNSPECIFIED">;

/** The error details that the caller receives in addition to the reason. */
interface RpcErrorDetails {
  /** Machine-readable values such as ids, field names and limits. Never a token. */
  readonly metadata?: Readonly<Record<string, string>>;
  /** The time that the caller should wait before it tries again, in ms. */
  readonly retryAfterMs?: number;
}

/** An error that is safe to send to the caller, including its message. */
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

// A lost store connection is retried within this time, so an earlier retry would not help.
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
  PROVIDER_LOGGED_OUT: GrpcCode.FAILED_PRECONDITION,
};

/** The error for a call that was not processed because it was cancelled or had expired. */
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

/** Converts a thrown value to an error that is safe to send. Unknown errors become INTERNAL. */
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
      "The session store is full; nothing was applied. History is evicted first, so if this " +
        "lasts, sessions or other keys fill it; coatcheck doctor shows which. Anonymous " +
        "sessions are refused from 80 % of maxmemory, frequent updates from 83 %, and logins from 85 %. " +
        "COATCHECK_EVICT_UNUSED_SESSIONS_AFTER and COATCHECK_EVICT_IDLE_SESSIONS_AFTER free the memory of crawlers' sessions",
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

/** Builds the error that grpc-js sends, with the code, the message and the details trailer. */
export function toServiceError(error: RpcError): ServiceError {
  const metadata = new Metadata();
  metadata.set(STATUS_DETAILS_TRAILER, Buffer.from(Status.encode(toRpcStatus(error)).finish()));
  return Object.assign(new Error(error.message), {
    code: error.code,
    details: error.message,
    metadata,
  });
}

/** Builds the `google.rpc.Status` for the details trailer or for a failed batch item. */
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

/**
 * Converts an error to the status that the caller receives, and logs it. An unexpected error
 * becomes INTERNAL with a `log_id`, which identifies the log line that has the cause.
 */
export function toLoggedRpcError(error: unknown, method: string, log: Log): RpcError {
  const rpcError = toRpcError(error);
  if (rpcError.reason !== "INTERNAL") {
    log.debug({ method, reason: rpcError.reason }, "call failed");
    return rpcError;
  }
  const requestId = randomUUID();
  log.error(
    { method, requestId, at: safeStackTrace(error) },
    "call failed with an unexpected error; the caller received INTERNAL",
  );
  return new RpcError("INTERNAL", rpcError.message, { metadata: { log_id: requestId } });
}
