import {
  RevocationServiceService,
  SyncRevocationsResponse,
  type SyncRevocationsRequest,
  type WatchRevocationsRequest,
  WatchRevocationsResponse,
} from "@coatcheck/proto";
import type { handleServerStreamingCall, handleUnaryCall, UntypedHandleCall } from "@grpc/grpc-js";

import type { PipelineContext } from "../pipeline/pipeline-context.js";
import { stream } from "../pipeline/server-stream.js";
import { unary } from "../pipeline/unary.js";
import { RefusalLog } from "./refusal-log.js";
import type { RevocationContext } from "./revocation-context.js";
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
export const revocationServiceDefinition = {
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

/** Creates the handlers of RevocationService; register them with `revocationServiceDefinition`. */
export function createRevocationService(
  context: RevocationContext,
  calls: PipelineContext,
): RevocationHandlers {
  const refusals = new RefusalLog(calls.clock, calls.log);
  return {
    watchRevocations: stream(calls, async (request: WatchRevocationsRequest, admitted) => {
      try {
        await watchRevocations(context, request, admitted);
      } catch (error) {
        refusals.record(admitted.caller.name, error);
        throw error;
      }
    }),
    syncRevocations: unary(
      calls,
      async (
        request: SyncRevocationsRequest,
        { caller },
      ): Promise<SyncRevocationsResponse | Buffer> =>
        await syncRevocations(context, request, caller),
    ),
  };
}
