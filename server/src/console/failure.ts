import { ErrorInfo, Status } from "@coatcheck/proto";
import {
  connectionFailureOf,
  describeConnectionFailure,
} from "@coatcheck/proto/internal/connection-failure";
import { type ServiceError, status } from "@grpc/grpc-js";

import type { Failure } from "./page/api.ts";

/** A failure that is reported to the page. */
export class ConsoleError extends Error {
  override readonly name = "ConsoleError";
  readonly failure: Failure;

  constructor(kind: Failure["kind"], message: string, uncertain = false) {
    super(message);
    this.failure = { kind, message, uncertain };
  }
}

const KINDS: Partial<Record<status, Failure["kind"]>> = {
  [status.PERMISSION_DENIED]: "denied",
  [status.UNAUTHENTICATED]: "denied",
  [status.INVALID_ARGUMENT]: "invalid",
  [status.NOT_FOUND]: "not-found",
  [status.UNAVAILABLE]: "disconnected",
  [status.DEADLINE_EXCEEDED]: "disconnected",
};

/** With any other `ErrorReason`, the authority promises that the call changed nothing. */
const UNCERTAIN_REASONS = new Set([
  "REQUEST_SUPERSEDED",
  "STORE_OUTCOME_UNKNOWN",
  "UNSUPPORTED_SCHEMA",
  "INTERNAL",
]);

/** A caller that may not call GetStats can learn its name only from the denial. */
const DENIED_CALLER = /which the caller (.+) lacks;/;

/** Classifies a failed call to the authority instance at `target`. */
export function toConsoleError(error: ServiceError, target: string): ConsoleError {
  const connectionFailure = connectionFailureOf(error.details);
  if (connectionFailure !== undefined) {
    const why = describeConnectionFailure(connectionFailure, error.details);
    return new ConsoleError("disconnected", `${target}: ${why}`);
  }
  const kind = KINDS[error.code] ?? "failed";
  const reason = reasonOf(error);
  if (reason === "CALLER_NOT_ALLOWED") {
    const denial = new ConsoleError("denied", "");
    denial.failure.caller = DENIED_CALLER.exec(error.details)?.[1];
    return denial;
  }
  if (reason !== undefined) {
    const reportedKind = kind === "disconnected" ? "unavailable" : kind;
    return new ConsoleError(reportedKind, error.details, UNCERTAIN_REASONS.has(reason));
  }
  const problem = kind === "disconnected" ? "did not respond" : `failed with ${status[error.code]}`;
  return new ConsoleError(kind, `${target} ${problem}`, kind !== "denied");
}

function reasonOf(error: ServiceError): string | undefined {
  const [trailer] = error.metadata.get("grpc-status-details-bin");
  if (!Buffer.isBuffer(trailer)) return undefined;
  const info = Status.decode(trailer).details.find(({ typeUrl }) => typeUrl.endsWith(".ErrorInfo"));
  return info && ErrorInfo.decode(info.value).reason;
}
