import { isExpiringWrite } from "@coatcheck/proto/internal/write-deadlines";
import {
  type Metadata,
  status,
  type CallOptions as GrpcCallOptions,
  type Client as GrpcClient,
  type ClientUnaryCall,
  type ServiceError,
} from "@grpc/grpc-js";
import type { Tracer } from "@opentelemetry/api";

import { SessionAuthorityError, toSessionAuthorityError } from "../base/errors.ts";
import type { Logger } from "../base/logger.ts";
import { activeSpans, startCallSpan } from "../tracing/spans.ts";
import type { AuthorityClocks } from "./authority-clocks.ts";
import { MAYBE_FULL_PROXY, REFUSED_STREAM, unwrapReset } from "./proxy-failure.ts";
import type { RedialingChannel } from "./redialing-channel.ts";
import { withAppliedUnknown, withRetries, type RetryContext } from "./retry.ts";
import { fromServiceError, fromUnsentCall, neverConnected } from "./service-error.ts";
import type { CallOptions } from "./transport.ts";

/**
 * Tracks the calls in flight, so that closing the client can cancel them. Each holds a timer and a
 * socket.
 */
export class OpenCalls {
  readonly #cancellers = new Set<() => void>();
  #isClosed = false;

  /** True once `cancelAll` has been called. No further calls may be sent. */
  get isClosed(): boolean {
    return this.#isClosed;
  }

  /** Registers a call in flight with the function that cancels it. */
  add(end: () => void): void {
    this.#cancellers.add(end);
  }

  delete(end: () => void): void {
    this.#cancellers.delete(end);
  }

  cancelAll(): void {
    this.#isClosed = true;
    for (const end of [...this.#cancellers]) end();
  }
}

/** The arguments that follow the request in a generated grpc-js method. */
export type SendArguments<Res> = [
  metadata: Metadata,
  options: Partial<GrpcCallOptions>,
  callback: (error: ServiceError | null, response: Res) => void,
];

/** The part of a generated client that the calls of all services use. */
type AnyClient = Pick<GrpcClient, "close" | "getChannel">;

interface UnaryMethod<Client, Res, T> {
  readonly method: string;
  readonly send: (client: Client, ...rest: SendArguments<Res>) => ClientUnaryCall;
  readonly read: (response: Res) => T;
}

/** The dependencies that all calls to one gRPC service share. */
export interface CallContext<Client extends AnyClient> {
  readonly channel: RedialingChannel<Client>;
  readonly open: OpenCalls;
  readonly retries: RetryContext;
  readonly clocks: AuthorityClocks;
  /** Only calls to SessionService are traced, so the others have no tracer. */
  readonly tracer?: Tracer | undefined;
  readonly logger?: Logger | undefined;
  /** Returns the service key that a new call would carry, if the key can change. */
  readonly serviceKey?: (() => string | undefined) | undefined;
  /** The functions that give up a stream when a full proxy refuses any of the client's calls. */
  readonly onProxyFull?: Set<() => void>;
}

/** Makes a unary call, and retries it if it fails with UNAVAILABLE. */
export async function callWithRetries<Client extends AnyClient, Res, T>(
  context: CallContext<Client>,
  options: CallOptions,
  unary: UnaryMethod<Client, Res, T>,
): Promise<T> {
  return await withRetries(context.retries, options.deadlineMs, async (remainingMs) => {
    return await callOnce(context, { ...options, deadlineMs: remainingMs }, unary);
  });
}

/**
 * Makes one attempt at a call. grpc-js measures deadlines on the wall clock, which can jump, so the
 * SDK also runs its own timer.
 *
 * A write states its deadline on the authority's clock (P-139). If the authority refuses it while
 * the caller is still waiting, that translation was wrong, so the write is sent again without it.
 */
export async function callOnce<Client extends AnyClient, Res, T>(
  context: CallContext<Client>,
  options: CallOptions,
  unary: UnaryMethod<Client, Res, T>,
): Promise<T> {
  const { clock } = context.retries;
  const startByMs = isExpiringWrite(unary.method)
    ? clock.monotonicMs() + options.deadlineMs
    : undefined;
  try {
    return await send(context, options, { unary, startByMs });
  } catch (thrown) {
    const error = toSessionAuthorityError(thrown);
    if (startByMs === undefined || error.reason !== "not-started") throw error;
    const deadlineMs = startByMs - clock.monotonicMs();
    if (deadlineMs <= 0) throw timeoutError(unary.method, "unknown", options.deadlineMs);
    return await send(context, { ...options, deadlineMs }, { unary }).catch((again: unknown) => {
      throw withAppliedUnknown(toSessionAuthorityError(again), error.applied === "unknown");
    });
  }
}

/** Creates a call's error, given whether the call may have taken effect. */
type MakeError = (method: string, applied: "no" | "unknown") => SessionAuthorityError;

/** One call, and the client that it was made with. */
interface StartedCall {
  readonly client: AnyClient;
  readonly call: { getPeer(): string };
}

/** Turns the status of a failed call into this library's error. */
export function toCallError(
  method: string,
  received: ServiceError,
  started: StartedCall,
): SessionAuthorityError {
  const error = unwrapReset(received);
  if (error.code === status.UNAVAILABLE && error.details === REFUSED_STREAM)
    return refusedError(method);
  return wasSent(started) ? fromServiceError(method, error) : fromUnsentCall(method, error);
}

/**
 * True if a finished call had left this process. Until grpc-js assigns a call to a connection,
 * `getPeer` returns the channel's target instead of a peer address.
 */
function wasSent({ client, call }: StartedCall): boolean {
  return call.getPeer() !== client.getChannel().getTarget();
}

interface Attempt<Client, Res, T> {
  readonly unary: UnaryMethod<Client, Res, T>;
  /** The deadline to state to the authority, on the monotonic clock. */
  readonly startByMs?: number | undefined;
}

async function send<Client extends AnyClient, Res, T>(
  { channel, open, retries: { clock }, clocks, tracer }: CallContext<Client>,
  options: CallOptions,
  { unary, startByMs }: Attempt<Client, Res, T>,
): Promise<T> {
  const { signal, deadlineMs } = options;
  if (open.isClosed) throw closedError(unary.method, "no");
  if (signal?.aborted === true) throw cancelledError(unary.method, "no");
  return await new Promise<T>((resolve, reject) => {
    const deadline = Math.ceil(clock.wallMs() + deadlineMs);
    const channelCall = channel.call();
    const { client } = channelCall;
    /** Set if the SDK itself ended the call. It creates the matching error. */
    let makeLocalError: MakeError | undefined;
    const makeTimeoutError: MakeError = (method, applied) =>
      timeoutError(method, applied, deadlineMs);
    const metadata = clocks.callMetadata(unary.method, startByMs);
    const name = `coatcheck.v1.SessionService/${unary.method}`;
    const span = tracer && startCallSpan(tracer, name, options.parents ?? activeSpans());
    if (span !== undefined) metadata.set("traceparent", span.traceparent);
    const call = unary.send(client, metadata, { deadline }, (error, response) => {
      const hasTimedOut = makeLocalError === makeTimeoutError;
      span?.end(status[hasTimedOut ? status.DEADLINE_EXCEEDED : (error?.code ?? status.OK)]);
      if (makeLocalError !== undefined) {
        reject(makeLocalError(unary.method, wasSent({ client, call }) ? "unknown" : "no"));
        return;
      }
      channelCall.recordEnd(call.getPeer(), error);
      cleanUp();
      if (error !== null) {
        reject(toCallError(unary.method, error, { client, call }));
        return;
      }
      try {
        resolve(unary.read(response));
      } catch (thrown) {
        reject(toSessionAuthorityError(thrown));
      }
    });
    call.on("metadata", clocks.record);
    const timer = clock.setTimer(
      deadlineMs,
      () => {
        channelCall.recordTimeout(call.getPeer());
        end(makeTimeoutError);
      },
      "keeps-alive",
    );
    signal?.addEventListener("abort", onAbort);
    open.add(onClose);

    function onAbort(): void {
      end(cancelledError);
    }
    function onClose(): void {
      end(closedError);
    }
    // Reject from the grpc-js callback after the cancel, because only then is it known whether the
    // call was sent.
    function end(makeError: MakeError): void {
      makeLocalError = makeError;
      cleanUp();
      call.cancel();
    }
    function cleanUp(): void {
      timer.cancel();
      open.delete(onClose);
      signal?.removeEventListener("abort", onAbort);
    }
  });
}

export function timeoutError(
  method: string,
  applied: "no" | "unknown",
  deadlineMs: number,
): SessionAuthorityError {
  if (applied === "no") return neverConnected(method, "connect-timeout");
  return new SessionAuthorityError({
    reason: "timeout",
    applied,
    message: `${method} failed: no response from the authority within ${Math.round(deadlineMs)} ms`,
  });
}

/** HTTP/2 guarantees that a refused stream was not processed (RFC 9113, section 8.7). */
function refusedError(method: string): SessionAuthorityError {
  return new SessionAuthorityError({
    reason: "overloaded",
    applied: "no",
    message: `${method} failed: the authority or a proxy refused the HTTP/2 stream without processing it${MAYBE_FULL_PROXY}`,
    retryable: true,
  });
}

export function closedError(method: string, applied: "no" | "unknown"): SessionAuthorityError {
  return new SessionAuthorityError({
    reason: "closed",
    applied,
    message: `${method} failed: the client was closed`,
  });
}

function cancelledError(method: string, applied: "no" | "unknown"): SessionAuthorityError {
  return new SessionAuthorityError({
    reason: "cancelled",
    applied,
    message: `${method} was cancelled by its AbortSignal`,
  });
}
