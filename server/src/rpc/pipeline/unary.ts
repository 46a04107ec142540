import { isExpiringWrite } from "@coatcheck/proto/internal/write-deadlines";
import type { handleUnaryCall, ServerUnaryCall } from "@grpc/grpc-js";

import { toLoggedRpcError, toServiceError } from "../../calls/status.ts";
import { transferOf } from "../../overload/limits/transfers.ts";
import { http2StreamOf } from "../../transport/internals/grpc-call.ts";
import { type AdmittedCall, AdmittedUnaryCall } from "./admitted-call.ts";
import { measureCall } from "./call-meter.ts";
import { sendClockReading, statedTimeMs } from "./instance-clock.ts";
import type { PipelineContext } from "./pipeline-context.ts";

/*
 * Wraps the handler of every unary method. A plain grpc-js handler has three pitfalls: a rejected
 * promise crashes the process, a second callback makes the client wait until its deadline, and a
 * cancelled or expired call is still processed. Here a handler is a function from a request to a
 * promise, and none of the three can happen.
 *
 * Cancellation and the deadline are checked before the handler starts. A handler with several steps
 * checks them again with `call.check()` (R7, S-41). The checks that run before the handler are
 * listed in admission-control.ts.
 */

/** The handler of one method. It may reject with any value; `status.ts` maps that to a status. */
export type UnaryHandler<Request, Response> = (
  request: Request,
  call: AdmittedCall,
) => Promise<Response>;

/** Wraps `handler` as a grpc-js handler for a unary method. */
export function unary<Request, Response>(
  context: PipelineContext,
  handler: UnaryHandler<Request, Response>,
): handleUnaryCall<Request, Response> {
  return (call, callback) => {
    const recordCallMetrics = measureCall(context, call);
    admitAndRun(context, handler, call).then(
      (response) => {
        recordCallMetrics();
        context.tracer?.end(call);
        sendClockReading(call, context.clock);
        callback(null, response);
      },
      (error: unknown) => {
        const rpcError = toLoggedRpcError(error, call.getPath(), context.log);
        recordCallMetrics(rpcError);
        context.tracer?.end(call, rpcError);
        context.deniedCalls.recordCall(call, call.request, rpcError);
        callback(toServiceError(rpcError));
      },
    );
  };
}

async function admitAndRun<Request, Response>(
  { clock, admission, tracer }: PipelineContext,
  handler: UnaryHandler<Request, Response>,
  call: ServerUnaryCall<Request, Response>,
): Promise<Response> {
  const caller = admission.admit(call, call.request);
  // Start the trace only after admission, so that an unauthenticated peer cannot start one (S-60).
  const span = tracer?.start(call);
  const admittedCall = new AdmittedUnaryCall(call, clock, caller);
  admittedCall.enter(admission);
  const heldBytesTracker = transferOf(http2StreamOf(call));
  heldBytesTracker?.retainRequest();
  try {
    if (isExpiringWrite(call.getPath())) {
      admittedCall.startByMs = statedTimeMs(call);
      // After a stall, the call's cancellation may be right behind it, and still unread.
      await new Promise((resolve) => setImmediate(resolve));
    }
    admittedCall.check();
    if (span !== undefined) return await span.run(() => handler(call.request, admittedCall));
    return await handler(call.request, admittedCall);
  } finally {
    heldBytesTracker?.releaseRequest();
    admittedCall.leave();
  }
}
