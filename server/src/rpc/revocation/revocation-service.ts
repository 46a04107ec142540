import {
  RevocationServiceService,
  SyncRevocationsResponse,
  type SyncRevocationsRequest,
  type WatchRevocationsRequest,
  WatchRevocationsResponse,
} from "@coatcheck/proto";
import type { handleServerStreamingCall, handleUnaryCall, UntypedHandleCall } from "@grpc/grpc-js";

import type { CallEnvironment } from "../pipeline/call-environment.js";
import { stream } from "../pipeline/stream.js";
import { unary } from "../pipeline/unary.js";
import { RefusalLog } from "./refusal-log.js";
import type { RevocationEnvironment } from "./revocation-environment.js";
import { syncRevocations } from "./sync-revocations.js";
import { watchRevocations } from "./watch-revocations.js";

/** The handlers, keyed by method name. */
interface RevocationHandlers {
  readonly [method: string]: UntypedHandleCall;
  readonly watchRevocations: handleServerStreamingCall<
    WatchRevocationsRequest,
    WatchRevocationsResponse | Buffer
  >;
  readonly syncRevocations: handleUnaryCall<
    SyncRevocationsRequest,
    SyncRevocationsResponse | Buffer
  >;
}

/**
 * The service definition for grpc-js. It passes already encoded messages through, so that a message
 * for a thousand watchers is encoded only once.
 */
export const RevocationServiceDefinition = {
  watchRevocations: {
    ...RevocationServiceService.watchRevocations,
    responseSerialize: (message: WatchRevocationsResponse | Buffer): Buffer =>
      Buffer.isBuffer(message)
        ? message
        : Buffer.from(WatchRevocationsResponse.encode(message).finish()),
  },
  syncRevocations: {
    ...RevocationServiceService.syncRevocations,
    responseSerialize: (message: SyncRevocationsResponse | Buffer): Buffer =>
      Buffer.isBuffer(message)
        ? message
        : Buffer.from(SyncRevocationsResponse.encode(message).finish()),
  },
};

/** Creates the handlers of RevocationService; register them with `RevocationServiceDefinition`. */
export function createRevocationService(
  environment: RevocationEnvironment,
  calls: CallEnvironment,
): RevocationHandlers {
  const refusals = new RefusalLog(calls.clock, calls.log);
  return {
    watchRevocations: stream(calls, async (request: WatchRevocationsRequest, context) => {
      try {
        await watchRevocations(environment, request, context);
      } catch (error) {
        refusals.note(context.caller.name, error);
        throw error;
      }
    }),
    syncRevocations: unary(
      calls,
      async (
        request: SyncRevocationsRequest,
        { caller },
      ): Promise<SyncRevocationsResponse | Buffer> =>
        await syncRevocations(environment, request, caller),
    ),
  };
}
