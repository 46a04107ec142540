/**
 * Recognizes the failures that a gRPC proxy causes (P-86, P-128). The authority's own errors never
 * have these messages, which are those of Envoy and of grpc-js.
 */
import {
  status as Code,
  InterceptingCall,
  type Interceptor,
  type StatusObject,
} from "@grpc/grpc-js";

import { SessionAuthorityError } from "../base/errors.ts";

/** `full`: the proxy is at a limit. `instance-lost`: the instance that it chose is gone. */
type ProxyFault = "full" | "instance-lost";

interface Symptom {
  readonly details: RegExp;
  readonly fault: ProxyFault;
  readonly cause: string;
}

/** HTTP 429 and 503 are not listed, because a proxy's rate limit responds with them. */
const SYMPTOMS: readonly Symptom[] = [
  {
    details: /^upstream connect error .* reason: overflow/,
    fault: "full",
    cause:
      "an Envoy proxy in front of the authority refused the call; raise its circuit breakers, " +
      "such as max_requests",
  },
  {
    details: /^Received HTTP status code 500$/,
    fault: "full",
    cause:
      "a proxy in front of the authority responded with HTTP status 500; nginx does that if " +
      "worker_connections is too low",
  },
  {
    details:
      /^upstream connect error .* reason: (remote )?connection|^Received HTTP status code 502$/,
    fault: "instance-lost",
    cause: "a proxy could not reach the authority instance that it chose",
  },
  {
    details: /^Received RST_STREAM with code [02] \(|^Call cancelled$/,
    fault: "instance-lost",
    cause: "the peer reset the call, as a proxy does if it loses an authority instance",
  },
];

/** The message of grpc-js for an HTTP/2 stream that the peer refused without processing it. */
export const REFUSED_STREAM = "Stream refused by server";
/** A retry can meet a second instance that stops at the same time, so two are too few. */
const REFUSALS_MIN = 3;

const WRITE_RESET = /^Write error: Stream closed with error code NGHTTP2_(\w+)$/;
/** The status of grpc-js for each HTTP/2 error that the SDK distinguishes from a lost connection. */
const RESETS: Readonly<Record<string, Pick<StatusObject, "code" | "details">>> = {
  REFUSED_STREAM: { code: Code.UNAVAILABLE, details: REFUSED_STREAM },
  INTERNAL_ERROR: { code: Code.INTERNAL, details: "Received RST_STREAM with code 2 (internal)" },
  ENHANCE_YOUR_CALM: { code: Code.RESOURCE_EXHAUSTED, details: "Bandwidth or memory exhausted" },
};

/**
 * Node fails a pending write if the peer resets its stream, and grpc-js then reports the write
 * error. This returns the status of the reset instead.
 */
export function unwrapReset(status: StatusObject): StatusObject {
  const name = WRITE_RESET.exec(status.details)?.[1];
  return name === undefined ? status : { ...status, ...RESETS[name] };
}

/** Ends the message of a failure that a full proxy and the authority can both cause. */
export const MAYBE_FULL_PROXY =
  "; a full proxy is one possible cause, such as an nginx whose worker_connections is too low";

/** The fault is not a member of the error, whose type is public. */
const faults = new WeakMap<SessionAuthorityError, ProxyFault>();

function symptomOf(details: string): Symptom | undefined {
  return SYMPTOMS.find((symptom) => symptom.details.test(details));
}

/** Returns the error for the details of a status, or undefined if no proxy has caused it. */
export function fromProxyFailure(
  method: string,
  details: string,
): SessionAuthorityError | undefined {
  const symptom = symptomOf(details);
  if (symptom === undefined) return undefined;
  const error = new SessionAuthorityError({
    reason: "unreachable",
    // A proxy may have forwarded the call before it refused its own retry of it.
    applied: "unknown",
    message: `${method} failed: ${symptom.cause}`,
    retryable: true,
    connectionFailure: "connection-lost",
  });
  faults.set(error, symptom.fault);
  return error;
}

export function proxyFaultOf(error: SessionAuthorityError): ProxyFault | undefined {
  return faults.get(error);
}

/**
 * Calls the listeners whenever a full proxy refuses a call or a stream of a channel.
 *
 * A full nginx also closes new connections, which refuses their first call. The authority refuses
 * calls too, but only on a busy connection, or once per connection when it stops. Refusals
 * therefore count only if they are consecutive and the channel had no other call.
 */
export function reportFullProxy(listeners: ReadonlySet<() => void>): Interceptor {
  let openCalls = 0;
  let refusals = 0;
  return (callOptions, nextCall) =>
    new InterceptingCall(nextCall(callOptions), {
      start: (metadata, _listener, next) => {
        const wasIdle = openCalls === 0;
        openCalls += 1;
        next(metadata, {
          onReceiveStatus: (status, forward) => {
            openCalls -= 1;
            if (unwrapReset(status).details !== REFUSED_STREAM) refusals = 0;
            else if (wasIdle) refusals += 1;
            const isFull = refusals >= REFUSALS_MIN || symptomOf(status.details)?.fault === "full";
            if (isFull) for (const each of listeners) each();
            forward(status);
          },
        });
      },
    });
}
