import { ErrorInfo, RetryInfo, Status } from "@coatcheck/proto";
import {
  type ConnectionFailure,
  connectionFailureOf,
  describeConnectionFailure,
} from "@coatcheck/proto/internal/connection-failure";
import { type ServiceError, status } from "@grpc/grpc-js";

import { ceilMillis } from "../../session/codec/convert.ts";
import { CommandError, exitCodeOf } from "./exit.ts";

/** Converts a failed call to a `CommandError` with its gRPC status, reason and message. */
export function toCommandError(
  error: ServiceError,
  target: string,
  isPlaintext = false,
): CommandError {
  const failure = connectionFailureOf(error.details);
  const { code, details } = error;
  return failureToCommandError(
    { code, details, failure, reason: reasonOf(error) },
    target,
    isPlaintext,
  );
}

/** The parts of a failed call that its message shows. */
interface CallFailure extends Pick<ServiceError, "code" | "details"> {
  readonly failure: ConnectionFailure | undefined;
  /** The name of the `ErrorReason`, or an empty string. */
  readonly reason: string;
}

export function failureToCommandError(
  parts: CallFailure,
  target: string,
  isPlaintext: boolean,
): CommandError {
  const { code, details, failure } = parts;
  const reason = failure ?? parts.reason;
  const label = reason === "" ? status[code] : `${status[code]} ${reason}`;
  const advice = adviceFor(failure, isPlaintext);
  const cause =
    failure === undefined
      ? toSingleLine(details)
      : `${describeConnectionFailure(failure, details)} (--target ${redactTarget(target)})${advice}`;
  return new CommandError(exitCodeOf(code), `${label}: ${cause}`);
}

function adviceFor(failure: ConnectionFailure | undefined, isPlaintext: boolean): string {
  if (failure === "client-certificate-required") return "; pass --cert and --key";
  return isPlaintext && (failure === "connection-closed" || failure === "not-http2")
    ? ". This command used no TLS. If the authority does, pass a caller's file with --env, or pass --ca"
    : "";
}

/** Omits credentials, which a URL that was passed as the target by mistake can contain. */
export function redactTarget(target: string): string {
  return target.replace(/^.*@/s, "[redacted]@").slice(0, 200);
}

function toSingleLine(details: string): string {
  return details.replace(/\s+/g, " ").trim().replace(/\.$/, "");
}

function reasonOf(error: ServiceError): string {
  const info = detailOf(error, "google.rpc.ErrorInfo");
  return info === undefined ? "" : ErrorInfo.decode(info).reason;
}

/** Returns the delay after which the authority asks for a retry, if it names one. */
export function retryAfterMs(error: ServiceError): number | undefined {
  const info = detailOf(error, "google.rpc.RetryInfo");
  const delay = info && RetryInfo.decode(info).retryDelay;
  return delay && ceilMillis(delay);
}

/** Returns the error detail of the given protobuf type from a failed call's trailers. */
function detailOf(error: ServiceError, type: string): Buffer | undefined {
  const [trailer] = error.metadata.get("grpc-status-details-bin");
  if (!Buffer.isBuffer(trailer)) {
    return undefined;
  }
  return Status.decode(trailer).details.find(({ typeUrl }) => typeUrl.endsWith(`/${type}`))?.value;
}
