import {
  type ListExpiriesRequest,
  type ListExpiriesResponse,
  RevocationServiceService,
  SyncRevocationsResponse,
  type SyncRevocationsRequest,
  type WatchRevocationsRequest,
  WatchRevocationsResponse,
} from "@coatcheck/proto";
import type {
  handleBidiStreamingCall,
  handleServerStreamingCall,
  handleUnaryCall,
  UntypedHandleCall,
} from "@grpc/grpc-js";

import { stream } from "../pipeline/server-stream.ts";
import { type StreamContext, streamItems, withoutCodec } from "../pipeline/stream-items.ts";
import { unary } from "../pipeline/unary.ts";
import { listExpiries } from "./list-expiries.ts";
import { RefusalLog } from "./refusal-log.ts";
import type { RevocationContext } from "./revocation-context.ts";
import { SyncStreamItems } from "./stream-syncs.ts";
import { parseSync, serveSync } from "./sync-revocations.ts";
import { watchRevocations } from "./watch-revocations.ts";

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
  readonly streamSyncs: handleBidiStreamingCall<Buffer, Buffer>;
  readonly listExpiries: handleUnaryCall<ListExpiriesRequest, ListExpiriesResponse>;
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
  streamSyncs: withoutCodec(RevocationServiceService.streamSyncs),
  listExpiries: RevocationServiceService.listExpiries,
};

/** Creates the handlers of RevocationService; register them with `revocationServiceDefinition`. */
export function createRevocationService(
  context: RevocationContext,
  streams: StreamContext,
): RevocationHandlers {
  const calls = streams.pipeline;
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
      async (request: SyncRevocationsRequest, call): Promise<SyncRevocationsResponse | Buffer> =>
        await serveSync(context, { sync: await parseSync(context, request, call), request }, call),
    ),
    streamSyncs: streamItems(streams, {
      methods: () => new SyncStreamItems(context).methods(),
      queueCost: "priority",
    }),
    listExpiries: unary(calls, (request: ListExpiriesRequest, call) =>
      listExpiries(context, request, call),
    ),
  };
}
