import type { handleServerStreamingCall } from "@grpc/grpc-js";

import type { Caller } from "../../callers/caller.js";
import type { WatchSink } from "../../watch/stream/watch-sink.js";
import type { IncomingCall } from "../admission/authentication.js";
import { seesTheSame } from "../admission/authorization.js";
import { streamKey } from "../admission/caller-key.js";
import { RpcError, toServiceError } from "../wire/status.js";
import type { CallEnvironment } from "./call-environment.js";
import { measureCall } from "./call-meter.js";
import { CallSink } from "./call-sink.js";
import { explain } from "./explain.js";
import { resetIfStuck } from "./stuck-stream.js";

/*
 * Wraps the work of every streaming method. Beyond what unary.ts guards against, a
 * stream of grpc-js has three traps of its own:
 *
 * - A write may never be settled. call-sink.ts sees to that.
 * - A handler that throws away a stream by draining the server ends it with CANCELLED,
 *   which clients do not retry. Streams end with a status that the handler chose.
 * - A status waits behind the data, and data that a client does not read waits for ever,
 *   with the stream, its buffers and its place in the count. So a stream that cannot be
 *   ended with its status in a second is reset (stuck-stream.ts).
 */

/** The place a stream writes to, and the caller that asked for it. */
export interface StreamContext {
  readonly sink: WatchSink;
  readonly caller: Caller;
  /** The name that the caller's streams are counted under. */
  readonly streamKey: string;
}

/** Serves one stream until the promise settles. Whatever it rejects with becomes the status. */
type StreamWork<Request> = (request: Request, context: StreamContext) => Promise<void>;

/** Makes the handler that grpc-js calls for a method whose work is `work`. */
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

/** Serves until the caller may not have the stream any more, or would get another one. */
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
