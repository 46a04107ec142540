import { type ServerInterceptor, ServerInterceptingCall } from "@grpc/grpc-js";

import type { IncomingCall } from "../admission/authentication.js";
import { callerKey } from "../admission/caller-key.js";
import { methodAt, SHEDDING_CLASS_OF } from "../admission/methods.js";
import { toRpcError, toServiceError } from "../wire/status.js";
import type { CallEnvironment } from "./call-environment.js";
import { measureCall } from "./call-meter.js";
import { resetIfStuck } from "./stuck-stream.js";

/*
 * Refuses callers without a service key when their metadata has arrived, before any of
 * the message is read.
 *
 * Anybody can open a connection where clients have no certificates, and grpc-js calls a
 * handler only once a whole message is there: an unauthenticated peer that begins 256 calls and ends
 * none of them would have a connection hold 64 MiB.
 *
 * A known caller that sends more than it may is refused here as well: the messages of a flood
 * cost more to read than to refuse.
 *
 * A call that is let through here is not admitted yet: its caller is
 * identified again, with its message (admission/admission-control.ts). Where TLS has verified a
 * certificate this is not needed, and costs nothing.
 */

/**
 * Makes the interceptor that refuses calls of unknown callers, and calls for which there is no
 * room, before their message is read.
 */
export function refuseUnauthenticated(environment: CallEnvironment): ServerInterceptor {
  return (method, call) => {
    // A method without a row needs no identity: health and reflection.
    if (methodAt(method.path) === undefined) {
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
              const caller = environment.admission.identify(incoming);
              if (SHEDDING_CLASS_OF[method.path] !== undefined) {
                environment.admission.requireCapacity(
                  method.path,
                  callerKey(caller, call.getPeer()),
                );
              }
            } catch (error) {
              const rpcError = toRpcError(error);
              measureCall(environment, incoming)(rpcError);
              environment.denied.note(incoming, undefined, rpcError);
              const { code, details, metadata: trailers } = toServiceError(rpcError);
              call.sendStatus({ code, details, metadata: trailers });
              resetIfStuck(incoming, environment.clock);
              return;
            }
            proceed(metadata);
          },
        });
      },
    });
  };
}
