import {
  Code,
  ConnectError,
  createContextKey,
  type HandlerContext,
  type Interceptor,
  type StreamRequest,
  type UnaryRequest,
} from "@connectrpc/connect";

import { isPending, recover } from "../base/awaitable.ts";
import { errorClassOf } from "../base/errors.ts";
import { argumentError } from "../base/invalid-argument.ts";
import type { SessionClient } from "../session-client.ts";
import { inCallerTrace } from "../tracing/spans.ts";
import { abortable, unlessAborted } from "../web/follow-stream.ts";
import type { GateRequest } from "../web/gate-context.ts";
import type { GateOptions, Rule } from "../web/gate-options.ts";
import { SessionRefusal } from "../web/refusal.ts";
import { onAbort } from "../web/request-end.ts";
import type { RequestSession } from "../web/request-session.ts";
import { readMethodRules, refusalMetadata, requireAgain } from "../web/rpc-calls.ts";
import { runHandler, SessionActions } from "../web/session-actions.ts";
import { createGate, openVisit, refusalOf, type Visit } from "../web/session-gate.ts";

export * from "./common.ts";

/**
 * The options of the Connect interceptor. Connect gives an interceptor no IP address, so supply it
 * through `binding`.
 */
export interface ConnectOptions extends GateOptions<UnaryRequest | StreamRequest> {
  /**
   * The rule for each method, keyed by its full path, such as `/shop.v1.Orders/List`. `"optional"`
   * admits callers without a session. A method that is not listed requires a logged-in user.
   */
  readonly rules?: Readonly<Record<string, Rule | "optional">>;
}

const CODES = {
  401: Code.Unauthenticated,
  403: Code.PermissionDenied,
  409: Code.Aborted,
  503: Code.Unavailable,
};

interface Call {
  readonly visit: Visit;
  /** The response's headers. Connect does not give them to an interceptor if the call fails. */
  header?: Headers;
  hasResponded?: true;
}

const CALL = createContextKey<Call | undefined>(undefined);

/**
 * Returns the session of the call that a handler is serving. Throws an `InvalidArgumentError` if
 * the interceptor did not admit the call.
 */
export function coatcheckOf(
  context: Pick<HandlerContext, "values"> & Partial<HandlerContext>,
): RequestSession {
  const call = context.values.get(CALL);
  if (call === undefined)
    throw argumentError(
      "context",
      "This Connect call has no Coatcheck session. Add coatcheck() to the server's interceptors, " +
        "and to those of each service or method that has its own",
    );
  if (context.responseHeader !== undefined) call.header = context.responseHeader;
  return call.visit.coatcheck;
}

/**
 * Creates the Connect server interceptor. It converts a `SessionRefusal` to a `ConnectError`, and
 * ends a user's streaming call when its session ends. Throws an `InvalidArgumentError` for an
 * unknown or invalid option.
 *
 * The `interceptors` of `router.service` or `router.rpc` replace the server's. Add this interceptor
 * to each such list, or those methods respond without a token.
 */
export function coatcheck(
  sessions: SessionClient,
  { rules = {}, ...options }: ConnectOptions = {},
): Interceptor {
  const gate = createGate(sessions, options);
  const ruleOf = readMethodRules(rules);

  function logAndThrow(error: unknown): never {
    const details = { error: errorClassOf(error) };
    gate.reporter.log("the session check of a Connect call threw an error", details);
    throw error;
  }

  return (next) => async (request) => {
    const rule = ruleOf(`/${request.service.typeName}/${request.method.name}`);
    const incoming = describeCall(request);
    const opened = recover(
      () => inCallerTrace(incoming, () => openVisit(gate, incoming)),
      logAndThrow,
    );
    const visit = isPending(opened) ? await opened : opened;
    const call: Call = { visit };
    try {
      const checked = inCallerTrace(incoming, () => refusalOf(visit, rule));
      const refusal = isPending(checked) ? await checked : checked;
      if (refusal !== undefined) throw refusal;
      request.contextValues.set(CALL, call);
      const followed = request.stream ? follow(request, visit, rule) : undefined;
      const response = await (followed === undefined
        ? runHandler(visit.coatcheck, next, request)
        : unlessAborted(followed.signal, () =>
            runHandler(visit.coatcheck, next, followed.request),
          ));
      if (!response.stream) {
        writeHeaders(call, response.header);
        return response;
      }
      call.header ??= response.header;
      const messages = followed ? abortable(response.message, followed.signal) : response.message;
      return { ...response, message: inHandler(visit.coatcheck, respond(call, messages)) };
    } catch (error) {
      throw failure(call, error);
    }
  };
}

/** Connect aborts a call's signal whenever the call ends, not only on cancellation. */
function describeCall(native: UnaryRequest | StreamRequest): GateRequest<typeof native> {
  const { requestMethod, url, header, signal } = native;
  return {
    native,
    method: requestMethod,
    ipAddress: undefined,
    isEncrypted: url.startsWith("https:"),
    header: (name) => header.get(name) ?? (name === "host" ? new URL(url).host : undefined),
    onEnd: (listener) => void onAbort(signal, listener),
  };
}

/** Returns a request that also ends with the user's session, and the signal that ends the call. */
function follow(
  request: StreamRequest,
  visit: Visit,
  rule?: Rule,
): { readonly request: StreamRequest; readonly signal: AbortSignal } {
  const closed = new AbortController();
  visit.closeWithSession(closed.abort.bind(closed));
  const ended = AbortSignal.any([request.signal, closed.signal]);
  const hasSession = SessionActions.stateOf(visit.coatcheck).session !== undefined;
  // Without a session, the handler decides what a deadline or a shutdown means, as in plain Connect.
  const signal = hasSession ? ended : closed.signal;
  async function* messages(): StreamRequest["message"] {
    yield* abortable(request.message, signal);
    if (hasSession && request.method.methodKind === "server_streaming")
      await requireAgain(visit.coatcheck, rule);
  }
  return { request: { ...request, signal: ended, message: messages() }, signal };
}

/** Connect sends the headers with the first message, so a handler can log in before that. */
async function* respond<Message>(
  call: Call,
  messages: AsyncIterable<Message>,
): AsyncGenerator<Message> {
  try {
    for await (const message of messages) {
      writeHeaders(call, call.header);
      yield message;
    }
    writeHeaders(call, call.header);
  } catch (error) {
    throw failure(call, error);
  }
}

/** A streaming handler runs only when Connect asks for a message. */
function inHandler<Message>(
  caller: RequestSession,
  messages: AsyncGenerator<Message>,
): AsyncGenerator<Message> {
  const next = messages.next.bind(messages);
  return Object.assign(messages, { next: () => runHandler(caller, next) });
}

function writeHeaders(call: Call, header: Headers | undefined): void {
  if (call.hasResponded || header === undefined) return;
  call.hasResponded = true;
  call.visit.writeHeaders(header);
}

/** Converts a refusal and sets the cookies. Other errors pass unchanged, unless they carry one. */
function failure(call: Call, thrown: unknown): unknown {
  const extra = new Headers();
  writeHeaders(call, call.header ?? extra);
  const converted =
    thrown instanceof SessionRefusal
      ? new ConnectError(thrown.message, CODES[thrown.status], refusalMetadata(thrown), [], thrown)
      : thrown;
  if (!extra.has("set-cookie")) return converted;
  const { rawMessage, code, metadata, details } =
    converted instanceof ConnectError
      ? converted
      : new ConnectError("internal error", Code.Internal);
  // Build a new error, because the handler's may be shared with other calls. Connect 2.1 keeps only
  // the last `Set-Cookie` of an error, and the session cookie comes first.
  const error = new ConnectError(rawMessage, code, [...metadata, ...[...extra].reverse()]);
  return Object.assign(error, { details, cause: thrown });
}
