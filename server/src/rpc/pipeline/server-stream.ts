import type { handleServerStreamingCall } from "@grpc/grpc-js";

import { RpcError, toLoggedRpcError, toServiceError } from "../../calls/status.ts";
import type { Caller } from "../../configuration/callers/caller.ts";
import { streamKey } from "../../overload/limits/caller-key.ts";
import { resetIfStuck } from "../../overload/limits/reset-stream.ts";
import type { WatchSink } from "../../revocations/stream/watcher-types.ts";
import type { IncomingCall } from "../auth/authentication.ts";
import { hasSameAccess } from "../auth/authorization.ts";
import { measureCall } from "./call-meter.ts";
import { CallSink } from "./grpc-watch-sink.ts";
import type { PipelineContext } from "./pipeline-context.ts";

/*
 * Wraps the handler of every streaming method. In addition to the pitfalls listed in unary.ts, a
 * grpc-js stream has three of its own:
 *
 * - A write may never complete. grpc-watch-sink.ts handles that.
 * - A stream that is dropped during server shutdown ends with CANCELLED, which clients do not
 *   retry. Here, a stream ends with a status that the handler chose.
 * - The status is queued behind the data. If the client does not read, the stream keeps its buffers
 *   and counts towards the stream limit forever. A stream whose status is not delivered within a
 *   second is therefore reset (reset-stream.ts).
 */

/** The context that the handler of a stream receives. */
export interface AdmittedStream {
  readonly sink: WatchSink;
  readonly caller: Caller;
  /** The key under which limits count this caller's streams. */
  readonly streamKey: string;
}

/** Serves one stream until the promise settles. A rejection becomes the gRPC status. */
type StreamHandler<Request> = (request: Request, admitted: AdmittedStream) => Promise<void>;

/** Wraps `handler` as a grpc-js handler for a server-streaming method. */
export function stream<Request, Response>(
  context: PipelineContext,
  handler: StreamHandler<Request>,
): handleServerStreamingCall<Request, Response | Buffer> {
  return (call) => {
    const sink = new CallSink(call);
    const finished = measureCall(context, call);
    start().then(
      () => {
        finished();
        call.end();
        resetIfStuck(call, context.clock);
      },
      (error: unknown) => {
        const rpcError = toLoggedRpcError(error, call.getPath(), context.log);
        finished(rpcError);
        context.deniedCalls.recordCall(call, call.request, rpcError);
        if (!call.cancelled) {
          call.emit("error", toServiceError(rpcError));
          resetIfStuck(call, context.clock);
        }
      },
    );

    async function start(): Promise<void> {
      try {
        const caller = context.admission.admit(call, call.request);
        const admitted = { sink, caller, streamKey: streamKey(caller, call.getPeer()) };
        await serveWhileAuthorized(context, { call, stream: admitted }, async () => {
          await handler(call.request, admitted);
        });
      } finally {
        sink.release();
      }
    }
  };
}

interface OpenStream {
  readonly call: IncomingCall & { readonly request: unknown };
  readonly stream: AdmittedStream;
}

/** Serves the stream until the caller loses its permission or its set of tenants changes. */
async function serveWhileAuthorized(
  { admission, reauthorizer }: PipelineContext,
  { call, stream: admitted }: OpenStream,
  serve: () => Promise<void>,
): Promise<void> {
  await reauthorizer.run(() => {
    const now = admission.authorizeCall(call, call.request);
    if (!hasSameAccess(call.request, admitted.caller, now)) {
      throw new RpcError("DRAINING", "The caller's allowed tenants have changed; reconnect");
    }
  }, serve);
}
