import { ErrorInfo, RetryInfo, Status } from "@coatcheck/proto";
import {
  CONNECTION_FAILURES,
  connectionFailureOf,
  describeConnectionFailure,
} from "@coatcheck/proto/internal/connection-failure";
import { status as Code, type StatusObject } from "@grpc/grpc-js";

import {
  SessionAuthorityError,
  type ConnectionFailure,
  type FailureReason,
} from "../base/errors.ts";
import { RECEIVE_BYTES_MAX } from "./channel-options.ts";
import { fromProxyFailure, MAYBE_FULL_PROXY } from "./proxy-failure.ts";
import { fromDuration } from "./wire-values.ts";

/**
 * Maps the gRPC API's error reasons to the SDK's. `applied` is `no` if the API guarantees that the
 * call changed nothing.
 */
const REASONS: ReadonlyMap<string, { reason: FailureReason; applied: "no" | "unknown" }> = new Map(
  Object.entries({
    INVALID_FIELD: { reason: "invalid-field", applied: "no" },
    REQUEST_ID_REUSED: { reason: "request-id-reused", applied: "no" },
    REQUEST_SUPERSEDED: { reason: "request-superseded", applied: "unknown" },
    SESSION_NOT_FOUND: { reason: "session-not-found", applied: "no" },
    SESSION_NOT_LIVE: { reason: "session-not-live", applied: "no" },
    VERSION_CONFLICT: { reason: "version-conflict", applied: "no" },
    SESSION_LIMIT_REACHED: { reason: "session-limit-reached", applied: "no" },
    EXCEPT_SESSION_NOT_LIVE: { reason: "except-session-not-live", applied: "no" },
    SUBJECT_ALREADY_BOUND: { reason: "subject-already-bound", applied: "no" },
    RECOVERY_NOT_ALLOWED: { reason: "recovery-not-allowed", applied: "no" },
    RATE_LIMITED: { reason: "rate-limited", applied: "no" },
    OVERLOADED: { reason: "overloaded", applied: "no" },
    TOO_MANY_CUTOFFS: { reason: "too-many-cutoffs", applied: "no" },
    STORE_FULL: { reason: "store-full", applied: "no" },
    STORE_UNAVAILABLE: { reason: "store-unavailable", applied: "no" },
    STORE_OUTCOME_UNKNOWN: { reason: "store-outcome-unknown", applied: "unknown" },
    KEY_UNAVAILABLE: { reason: "key-unavailable", applied: "no" },
    BEHIND: { reason: "behind", applied: "no" },
    WATCHER_TOO_SLOW: { reason: "watcher-too-slow", applied: "no" },
    WRONG_DEPLOYMENT: { reason: "wrong-deployment", applied: "no" },
    DRAINING: { reason: "draining", applied: "unknown" },
    NOT_IMPLEMENTED: { reason: "not-implemented", applied: "no" },
    INTERNAL: { reason: "internal", applied: "unknown" },
    UNSUPPORTED_SCHEMA: { reason: "unsupported-schema", applied: "no" },
    CALLER_NOT_ALLOWED: { reason: "caller-not-allowed", applied: "no" },
    CALLER_UNKNOWN: { reason: "caller-unknown", applied: "no" },
    TOO_MANY_WATCHERS: { reason: "too-many-watchers", applied: "no" },
    UNKNOWN_POLICY: { reason: "unknown-policy", applied: "no" },
    NOT_STARTED: { reason: "not-started", applied: "no" },
    TENANT_LIMIT_REACHED: { reason: "tenant-limit-reached", applied: "no" },
    SESSION_STILL_LIVE: { reason: "session-still-live", applied: "no" },
    PROVIDER_LOGGED_OUT: { reason: "provider-logged-out", applied: "unknown" },
  } satisfies Record<string, { reason: FailureReason; applied: "no" | "unknown" }>),
);

/**
 * Maps the status codes of failures that carry no Coatcheck reason, such as those from a proxy or
 * grpc-js.
 */
const CODES: ReadonlyMap<Code, { reason: FailureReason; applied: "no" | "unknown" }> = new Map([
  [Code.CANCELLED, { reason: "cancelled", applied: "unknown" }],
  [Code.DEADLINE_EXCEEDED, { reason: "timeout", applied: "unknown" }],
  [Code.UNAVAILABLE, { reason: "unreachable", applied: "unknown" }],
  [Code.UNAUTHENTICATED, { reason: "caller-unknown", applied: "no" }],
  [Code.PERMISSION_DENIED, { reason: "caller-not-allowed", applied: "no" }],
  [Code.UNIMPLEMENTED, { reason: "not-implemented", applied: "no" }],
  [Code.INVALID_ARGUMENT, { reason: "invalid-field", applied: "no" }],
  [Code.RESOURCE_EXHAUSTED, { reason: "overloaded", applied: "unknown" }],
]);

/** The grpc-js message for an oversized request or response. */
const TOO_LARGE = /^Received message larger than max \((\d+) vs (\d+)\)/;

const CONNECTION_LOST = CONNECTION_FAILURES["connection-lost"] + MAYBE_FULL_PROXY;
/** The grpc-js message for a call that was still waiting when its channel was replaced. */
export const CHANNEL_CLOSED = "Channel closed before call started";
/** The errors of such calls. Their retry adds no load. */
export const displacedCalls = new WeakSet<SessionAuthorityError>();

const DOMAIN = "coatcheck";
const TYPE_PREFIX = "type.googleapis.com/";

interface Details {
  info: ErrorInfo | undefined;
  retryAfterMs: number | undefined;
}

/**
 * Converts the failure of a call that was sent to a `SessionAuthorityError`. It uses the
 * authority's message, which never contains a token.
 */
export function fromServiceError(method: string, error: StatusObject): SessionAuthorityError {
  const [trailer] = error.metadata.get("grpc-status-details-bin");
  const details = detailsOf(() =>
    trailer instanceof Buffer ? Status.decode(trailer).details : [],
  );
  return (
    fromOversizedRequest(method, error) ??
    fromProxyFailure(method, error.details) ??
    fromFailure(method, error, details)
  );
}

/**
 * grpc-js rejects an oversized request with RESOURCE_EXHAUSTED before the authority sees it. That
 * status otherwise means overload, but no retry of this request can succeed.
 */
function fromOversizedRequest(
  method: string,
  { code, details }: StatusObject,
): SessionAuthorityError | undefined {
  if (code !== Code.RESOURCE_EXHAUSTED) return undefined;
  const [, bytes, bytesMax] = TOO_LARGE.exec(details) ?? [];
  // The client's own limit is above any that the authority can have, and applies to responses.
  if (bytes === undefined || bytesMax === undefined || Number(bytesMax) === RECEIVE_BYTES_MAX) {
    return undefined;
  }
  return new SessionAuthorityError({
    reason: "invalid-field",
    applied: "no",
    message:
      `${method} failed: the request has ${bytes} bytes, but the authority accepts at most ` +
      `${bytesMax} (receive_bytes_max); send less data, such as smaller attributes`,
    metadata: new Map([
      ["field", "request"],
      ["bound", `at most ${bytesMax} bytes`],
    ]),
  });
}

/**
 * Converts a stream item's status to the error that the same request would have produced by itself.
 */
export function fromItemStatus(
  method: string,
  { code, message, details }: Status,
): SessionAuthorityError {
  return fromFailure(
    method,
    // oxlint-disable-next-line typescript/no-unsafe-enum-assignment -- the wire has gRPC's codes, and an unknown one reads as `internal`
    { code, details: message },
    detailsOf(() => details),
  );
}

function fromFailure(
  method: string,
  error: Pick<StatusObject, "code" | "details">,
  { info, retryAfterMs }: Details,
): SessionAuthorityError {
  const recognized = info && REASONS.get(info.reason);
  const isLost = recognized === undefined && error.code === Code.UNAVAILABLE;
  return new SessionAuthorityError({
    ...(recognized ?? CODES.get(error.code) ?? { reason: "internal", applied: "unknown" }),
    ...(info?.metadata.has("updated_count") === true && { applied: "unknown" }),
    message: `${method} failed: ${isLost ? CONNECTION_LOST : error.details}`,
    retryable: error.code === Code.UNAVAILABLE,
    retryAfterMs,
    connectionFailure: isLost ? "connection-lost" : undefined,
    metadata: info?.metadata ?? new Map(),
  });
}

/**
 * Converts the failure of a call that never left this process, and so changed nothing. It uses the
 * SDK's own message, because those of grpc-js contain addresses and paths.
 */
export function fromUnsentCall(method: string, error: StatusObject): SessionAuthorityError {
  const { code, details } = error;
  if (code === Code.DEADLINE_EXCEEDED) return neverConnected(method, "connect-timeout");
  const recognized = connectionFailureOf(details);
  if (recognized !== undefined) return neverConnected(method, recognized, details);
  if (code === Code.UNAVAILABLE) {
    const failure = neverConnected(method, "connection-failed");
    if (details.endsWith(CHANNEL_CLOSED)) displacedCalls.add(failure);
    return failure;
  }
  return new SessionAuthorityError({
    reason: CODES.get(code)?.reason ?? "internal",
    applied: "no",
    message: `${method} failed: gRPC could not send the request (status code ${code})`,
  });
}

export function neverConnected(
  method: string,
  connectionFailure: ConnectionFailure,
  details?: string,
): SessionAuthorityError {
  const mayBeFull = ["connection-closed", "connection-failed"].includes(connectionFailure);
  const hint = mayBeFull ? MAYBE_FULL_PROXY : "";
  return new SessionAuthorityError({
    reason: connectionFailure === "connect-timeout" ? "timeout" : "unreachable",
    applied: "no",
    message: `${method} failed: ${describeConnectionFailure(connectionFailure, details)}${hint}`,
    retryable: true,
    connectionFailure,
  });
}

function detailsOf(read: () => Status["details"]): Details {
  const details: Details = { info: undefined, retryAfterMs: undefined };
  try {
    for (const { typeUrl, value } of read()) {
      if (typeUrl === `${TYPE_PREFIX}google.rpc.ErrorInfo`) readInfo(value, details);
      if (typeUrl === `${TYPE_PREFIX}google.rpc.RetryInfo`) {
        details.retryAfterMs = fromDuration(RetryInfo.decode(value).retryDelay, 0);
      }
    }
  } catch {
    // If the details cannot be decoded, the status code alone determines the reason.
  }
  return details;
}

function readInfo(value: Uint8Array, details: Details): void {
  const info = ErrorInfo.decode(value);
  if (info.domain === DOMAIN) details.info = info;
}
