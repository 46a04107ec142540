import { type ServerInterceptor, ServerInterceptingCall } from "@grpc/grpc-js";

import { methodByPath, SHEDDING_CLASS_OF } from "../../calls/method-table.ts";
import { toRpcError, toServiceError } from "../../calls/status.ts";
import { callerKey } from "../../overload/limits/caller-key.ts";
import { resetIfStuck } from "../../overload/limits/reset-stream.ts";
import type { IncomingCall } from "../auth/authentication.ts";
import { measureCall } from "./call-meter.ts";
import type { PipelineContext } from "./pipeline-context.ts";

/*
 * Rejects callers without a valid service key as soon as their metadata arrives, before any of the
 * message is read.
 *
 * Without client certificates, anyone can open a connection, and grpc-js calls a handler only after
 * a complete message has arrived. An unauthenticated peer that starts 256 calls and finishes none
 * could make one connection hold 64 MiB.
 *
 * A known caller that exceeds the load limits is also rejected here, because reading a message
 * costs more than rejecting it.
 *
 * Passing this check does not admit a call. The caller is identified again once the message has
 * arrived (admission-control.ts). If TLS verifies client certificates, the early check is
 * unnecessary and is skipped.
 */

/**
 * Creates an interceptor that rejects a call before its message is read if the caller is unknown or
 * there is no capacity for the call.
 */
export function refuseUnauthenticated(context: PipelineContext): ServerInterceptor {
  return (method, call) => {
    // Health and reflection are not in the method table and need no authentication.
    if (methodByPath(method.path) === undefined) {
      return new ServerInterceptingCall(call);
    }
    return new ServerInterceptingCall(call, {
      start: (next) => {
        next({
          onReceiveMetadata: (metadata, proceed) => {
            const incoming: IncomingCall & { call: object; cancelled: boolean } = {
              call,
              cancelled: false,
              metadata,
              getPath: () => method.path,
              getAuthContext: () => call.getAuthContext(),
            };
            try {
              const caller = context.admission.identifyCaller(incoming);
              if (SHEDDING_CLASS_OF[method.path] !== undefined) {
                context.admission.shedder.requireCapacity(method.path, callerKey(caller, call));
              }
            } catch (error) {
              const rpcError = toRpcError(error);
              measureCall(context, incoming)(rpcError);
              context.deniedCalls.recordCall(incoming, undefined, rpcError);
              const { code, details, metadata: trailers } = toServiceError(rpcError);
              call.sendStatus({ code, details, metadata: trailers });
              resetIfStuck(incoming, context.clock);
              return;
            }
            proceed(metadata);
          },
        });
      },
    });
  };
}
