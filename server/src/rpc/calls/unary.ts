import type { handleUnaryCall, ServerUnaryCall } from "@grpc/grpc-js";

import { transferOf } from "../../transport/transfers.js";
import { transportOf } from "../wire/http2-stream.js";
import { toServiceError } from "../wire/status.js";
import { type CallContext, UnaryContext } from "./call-context.js";
import type { CallEnvironment } from "./call-environment.js";
import { measureCall } from "./call-meter.js";
import { explain } from "./explain.js";

/*
 * Wraps the work of every unary method. grpc-js leaves three traps to a handler: a
 * rejected promise ends the process, a second callback makes the client wait for its
 * deadline, and a call that nobody waits for any more is worked on all the same. Here a
 * handler is a function from a request to a promise, and none of the three can happen.
 *
 * A call that nobody waits for is not started: the deadline and the cancellation are looked at
 * before the work begins, and by `context.check()` between the steps of work that has
 * several (R7, S-41). The steps before it are listed in admission/admission-control.ts.
 */

/** The work of one method. It may reject with anything: `status.ts` decides what is told. */
type UnaryWork<Request, Response> = (request: Request, context: CallContext) => Promise<Response>;

/** Makes the handler that grpc-js calls for a method whose work is `work`. */
export function unary<Request, Response>(
  environment: CallEnvironment,
  work: UnaryWork<Request, Response>,
): handleUnaryCall<Request, Response> {
  return (call, callback) => {
    const finished = measureCall(environment, call);
    start(environment, work, call).then(
      (response) => {
        finished();
        environment.tracer?.end(call);
        callback(null, response);
      },
      (error: unknown) => {
        const rpcError = explain(error, call.getPath(), environment.log);
        finished(rpcError);
        environment.tracer?.end(call, rpcError);
        environment.denied.note(call, call.request, rpcError);
        callback(toServiceError(rpcError));
      },
    );
  };
}

async function start<Request, Response>(
  { clock, admission, tracer }: CallEnvironment,
  work: UnaryWork<Request, Response>,
  call: ServerUnaryCall<Request, Response>,
): Promise<Response> {
  const caller = admission.admit(call, call.request);
  // Only now: an unauthenticated peer starts no trace (S-60).
  const span = tracer?.start(call);
  const context = new UnaryContext(call, clock, caller);
  context.enter(admission);
  const transfer = transferOf(transportOf(call));
  transfer?.workOnRequest();
  try {
    context.check();
    if (span !== undefined) return await span.run(() => work(call.request, context));
    return await work(call.request, context);
  } finally {
    transfer?.finishRequest();
    context.leave();
  }
}
