import type { handleServerStreamingCall } from "@grpc/grpc-js";

import type { Caller } from "../../configuration/callers/caller.js";
import { resetIfStuck } from "../../overload/limits/stuck-stream.js";
import type { WatchSink } from "../../revocations/stream/watch-sink.js";
import type { IncomingCall } from "../auth/authentication.js";
import { seesTheSame } from "../auth/authorization.js";
import { streamKey } from "../auth/caller-key.js";
import { RpcError, toServiceError } from "../wire/status.js";
import type { CallEnvironment } from "./call-environment.js";
import { measureCall } from "./call-meter.js";
import { CallSink } from "./call-sink.js";
import { explain } from "./explain.js";

/*
 * Wraps the handler of every streaming method. In addition to the pitfalls listed in unary.ts, a
 * grpc-js stream has three of its own:
 *
 * - A write may never complete. call-sink.ts handles that.
 * - A stream that is dropped during server shutdown ends with CANCELLED, which clients do not
 *   retry. Here, a stream ends with a status that the handler chose.
 * - The status is queued behind the data. If the client does not read, the stream keeps its buffers
 *   and counts towards the stream limit forever. A stream whose status is not delivered within a
 *   second is therefore reset (stuck-stream.ts).
 */

/** The context that the handler of a stream receives. */
export interface StreamContext {
  readonly sink: WatchSink;
  readonly caller: Caller;
  /** The key under which limits count this caller's streams. */
  readonly streamKey: string;
}

/** Serves one stream until the promise settles. A rejection becomes the gRPC status. */
type StreamWork<Request> = (request: Request, context: StreamContext) => Promise<void>;

/** Wraps `work` as a grpc-js handler for a server-streaming method. */
export function stream<Request, Response>(
  environment: CallEnvironment,
  work: StreamWork<Request>,
): handleServerStreamingCall<Request, Response | Buffer> {
  return (call) => {
    const sink = new CallSink(call);
    const finished = measureCall(environment, call);
    start().then(
      () => {
        finished();
        call.end();
        resetIfStuck(call, environment.clock);
      },
      (error: unknown) => {
        const rpcError = explain(error, call.getPath(), environment.log);
        finished(rpcError);
        environment.denied.note(call, call.request, rpcError);
        if (!call.cancelled) {
          call.emit("error", toServiceError(rpcError));
          resetIfStuck(call, environment.clock);
        }
      },
    );

    async function start(): Promise<void> {
      try {
        const caller = environment.admission.admit(call, call.request);
        const context = { sink, caller, streamKey: streamKey(caller, call.getPeer()) };
        await holdWhileGranted(environment, { call, context }, async () => {
          await work(call.request, context);
        });
      } finally {
        sink.release();
      }
    }
  };
}

interface OpenStream {
  readonly call: IncomingCall & { readonly request: unknown };
  readonly context: StreamContext;
}

/** Serves the stream until the caller loses its permission or its set of tenants changes. */
async function holdWhileGranted(
  { admission, grants }: CallEnvironment,
  { call, context }: OpenStream,
  serve: () => Promise<void>,
): Promise<void> {
  await grants.hold(() => {
    const now = admission.readmit(call, call.request);
    if (!seesTheSame(call.request, context.caller, now)) {
      throw new RpcError("DRAINING", "The caller's allowed tenants have changed; reconnect");
    }
  }, serve);
}
