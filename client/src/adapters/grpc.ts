import { Writable } from "node:stream";
import { pipeline } from "node:stream/promises";

import {
  Metadata,
  ServerInterceptingCall,
  type ServerInterceptingCallInterface,
  type ServerInterceptor,
  status,
  type StatusObject,
} from "@grpc/grpc-js";

import { andThen, attempt, type Awaitable } from "../base/awaitable.ts";
import { errorClassOf } from "../base/errors.ts";
import { argumentError } from "../base/invalid-argument.ts";
import type { SessionClient } from "../session-client.ts";
import { inCallerTrace } from "../tracing/spans.ts";
import { interruptions } from "../web/follow-stream.ts";
import type { GateContext, GateRequest } from "../web/gate-context.ts";
import type { GateOptions, Rule } from "../web/gate-options.ts";
import { GrpcStream } from "../web/grpc-stream.ts";
import { SessionRefusal } from "../web/refusal.ts";
import { RequestEnd } from "../web/request-end.ts";
import { isHandlerNotified } from "../web/request-follower.ts";
import type { RequestSession } from "../web/request-session.ts";
import { RequestSlot } from "../web/request-slot.ts";
import { readMethodRules, refusalMetadata, requireAgain } from "../web/rpc-calls.ts";
import { runHandler, SessionActions } from "../web/session-actions.ts";
import { createGate, openVisit, refusalOf, type Visit } from "../web/session-gate.ts";

export * from "./common.ts";

/** An incoming gRPC call, as passed to the interceptor's option callbacks. */
export interface IncomingCall {
  /** The full method path, such as `/shop.v1.Orders/List`. */
  readonly path: string;
  /** The call's request metadata. */
  readonly metadata: Metadata;
  /** Returns grpc-js's auth context. With mutual TLS, `sslPeerCertificate` identifies the caller. */
  readonly getAuthContext: ServerInterceptingCallInterface["getAuthContext"];
}

/** The options of the gRPC server interceptor. */
export interface GrpcOptions extends GateOptions<IncomingCall> {
  /**
   * The rule for each method, keyed by its full path. `"optional"` admits callers without a
   * session, as a login or a health check needs. A method that is not listed requires a logged-in
   * user.
   */
  readonly rules?: Readonly<Record<string, Rule | "optional">>;
}

const CODES = {
  401: status.UNAUTHENTICATED,
  403: status.PERMISSION_DENIED,
  409: status.ABORTED,
  503: status.UNAVAILABLE,
};

/**
 * nice-grpc copies a call's metadata into an object of its own, but keeps the values. An empty
 * buffer under this key therefore identifies the call, and no caller can forge its identity.
 */
const MARKER = "coatcheck-call-bin";

/** The sessions of admitted calls, by their metadata and by their marker. */
const admitted = new RequestSlot<RequestSession>();

/** The functions that fail response streams, until `coatcheckOf` has seen the handler's call. */
const unwatched = new WeakMap<RequestSession, (refusal: SessionRefusal) => void>();

/**
 * Sends the refusal of `followStream` if it destroyed the call, as `pipeline` does. grpc-js would
 * send no status, and the interceptor does not end every call, such as a guest's.
 */
function watchDestruction(call: Writable & { cancelled?: boolean }, caller: RequestSession): void {
  const fail = unwatched.get(caller);
  if (!unwatched.delete(caller)) return;
  call.once("close", () => {
    const refusal = interruptions.get(caller);
    if (refusal !== undefined && !call.writableFinished && call.cancelled !== true) fail?.(refusal);
  });
}

function attach(metadata: Metadata, caller: RequestSession): void {
  const marker = Buffer.alloc(0);
  metadata.set(MARKER, marker);
  admitted.set(metadata, admitted.set(marker, caller));
}

/**
 * Returns the session of the call that a handler is serving. `call` is a grpc-js call or a nice-grpc
 * context. Throws an `InvalidArgumentError` if the interceptor did not admit the call, or if a later
 * interceptor replaced its metadata.
 */
export function coatcheckOf(call: {
  readonly metadata: { get(key: string): unknown };
}): RequestSession {
  const found =
    admitted.get(call.metadata) ?? admitted.get(Object(call.metadata.get(MARKER)) as object);
  if (found === undefined)
    throw argumentError(
      "call",
      "This gRPC call has no Coatcheck session. Install the coatcheck() interceptor, " +
        "and check that no later interceptor replaces the call's metadata",
    );
  if (call instanceof Writable) watchDestruction(call, found);
  return found;
}

/**
 * Converts an error that a handler caught to a gRPC status. A `SessionRefusal` becomes
 * `UNAUTHENTICATED`, `PERMISSION_DENIED`, `ABORTED` or `UNAVAILABLE`, with its code in the
 * `coatcheck-refusal` metadata. Any other error becomes `INTERNAL` without details.
 */
export function toStatus(error: unknown): StatusObject {
  const metadata = new Metadata();
  if (!(error instanceof SessionRefusal)) return { code: status.INTERNAL, details: "", metadata };
  for (const [name, value] of Object.entries(refusalMetadata(error))) metadata.set(name, value);
  return { code: CODES[error.status], details: error.message, metadata };
}

/**
 * Sends `source` as the response stream of a grpc-js call, with backpressure, and then ends the
 * call. If the source throws, the call ends with the status of {@link toStatus}, and the
 * interceptor's `logger` gets the class of an error that is no refusal.
 *
 * `source` is an async iterable, or a function that creates one. The function's signal aborts when
 * the call ends for any reason, so that a waiting source can release its resources.
 */
export function sendStream<Message>(
  call: Writable & {
    readonly metadata: Metadata;
    readonly cancelled: boolean;
    write(message: Message): boolean;
  },
  source: AsyncIterable<Message> | ((signal: AbortSignal) => AsyncIterable<Message>),
): void {
  const { reporter } = SessionActions.stateOf(coatcheckOf(call)).context;
  const ended = new AbortController();
  if (call.cancelled) ended.abort();
  call.once("close", () => {
    ended.abort();
  });
  async function send(): Promise<void> {
    const messages = typeof source === "function" ? source(ended.signal) : source;
    // Without `end: false`, an error destroys the call, and grpc-js then sends no status.
    await pipeline(messages, call, { end: false });
    call.end();
  }
  send().catch((error: unknown) => {
    if (call.cancelled) return;
    call.emit("error", toStatus(error));
    if (error instanceof SessionRefusal) return;
    reporter.log("the source of a gRPC stream threw an error; the call failed with INTERNAL", {
      error: errorClassOf(error),
    });
  });
}

/**
 * Creates the gRPC server interceptor. It reads the token from the `authorization` metadata, or
 * from `cookie` for gRPC-Web, and ends a user's streaming call when its session ends. Throws an
 * `InvalidArgumentError` for an unknown or invalid option.
 */
export function coatcheck(
  sessions: SessionClient,
  { rules = {}, ...options }: GrpcOptions = {},
): ServerInterceptor {
  const gate = createGate(sessions, options);
  const ruleOf = readMethodRules(rules);

  return ({ path, requestStream, responseStream }, call) => {
    const rule = ruleOf(path);
    const ended = new RequestEnd();
    /** The visit, until its headers have been sent. */
    let unanswered: Visit | undefined;
    let caller: RequestSession | undefined;

    function withCookies(metadata: Metadata): Metadata {
      const visit = unanswered;
      unanswered = undefined;
      return visit === undefined ? metadata : withHeadersOf(visit, metadata);
    }

    function admit(metadata: Metadata, next: (metadata: Metadata) => void): Awaitable<void> {
      const incoming = describeCall({ path, metadata }, call, ended);
      const checked = inCallerTrace(incoming, () =>
        andThen(openVisit(gate, incoming), (visit) => {
          unanswered = visit;
          return andThen(refusalOf(visit, rule), (refusal) => {
            if (refusal !== undefined) throw refusal;
            return visit;
          });
        }),
      );
      return andThen(checked, (visit) => {
        if (ended.hasEnded) return;
        caller = visit.coatcheck;
        attach(metadata, caller);
        if (responseStream) unwatched.set(caller, fail);
        if (stream !== undefined) closeWithSession(visit, incoming, stream);
        runHandler(caller, next, metadata);
      });
    }

    function fail(error: unknown): void {
      intercepted.sendStatus(toStatus(error));
      if (!(error instanceof SessionRefusal)) logFailure(gate, error);
    }

    const intercepted: ServerInterceptingCall = new ServerInterceptingCall(call, {
      start: (listen) => {
        listen({
          onReceiveMetadata: (metadata, next) => {
            attempt(() => admit(metadata, next), fail);
          },
          onReceiveHalfClose: (callHandler) => {
            const known = caller;
            const next = known ? runHandler.bind(undefined, known, callHandler) : callHandler;
            if (requestStream || !known || !SessionActions.stateOf(known).session) next();
            else attempt(() => andThen(requireAgain(known, rule), next), fail);
          },
          // grpc-js calls this whenever a call ends, not only on cancellation.
          onCancel: ended.end,
        });
      },
      sendMetadata: (metadata, next) => {
        next(withCookies(metadata));
      },
      // A call that fails immediately sends only trailers, so the cookies go there.
      sendStatus: (response, next) => {
        const metadata = withCookies(response.metadata ?? new Metadata());
        next(metadata === response.metadata ? response : { ...response, metadata });
      },
    });
    const isStreaming = requestStream || responseStream;
    const stream = isStreaming ? new GrpcStream(intercepted, requestStream) : undefined;
    return stream ?? intercepted;
  };
}

function logFailure({ reporter }: GateContext<IncomingCall>, error: unknown): void {
  reporter.log("the session check of a gRPC call threw an error; the call failed with INTERNAL", {
    error: errorClassOf(error),
  });
}

function closeWithSession(visit: Visit, request: GateRequest<unknown>, stream: GrpcStream): void {
  visit.closeWithSession((refusal) => {
    if (isHandlerNotified(request)) stream.closeAfterFarewell(toStatus(refusal));
    else stream.close(toStatus(refusal));
  });
}

function withHeadersOf(visit: Visit, metadata: Metadata): Metadata {
  const copy = metadata.clone();
  visit.writeHeaders({
    has: (name) => copy.get(name).length > 0,
    keys: () => Object.keys(copy.getMap()),
    set: copy.set.bind(copy),
    append: copy.add.bind(copy),
  });
  return copy;
}

function describeCall(
  { path, metadata }: Pick<IncomingCall, "path" | "metadata">,
  call: ServerInterceptingCallInterface,
  ended: RequestEnd,
): GateRequest<IncomingCall> {
  const peer = call.getPeer();
  return {
    native: { path, metadata, getAuthContext: () => call.getAuthContext() },
    method: "POST",
    ipAddress: peer.includes(":") ? peer.slice(0, peer.lastIndexOf(":")) : undefined,
    header: (name) => (name === "host" ? call.getHost() : metadata.get(name)[0]?.toString()),
    onEnd: ended.onEnd.bind(ended),
  };
}
