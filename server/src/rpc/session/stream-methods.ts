import * as wire from "@coatcheck/proto";
import { encodeItem, ITEM_FIELDS } from "@coatcheck/proto/internal/item-frames";
import type { handleBidiStreamingCall } from "@grpc/grpc-js";

import type { ItemMethod } from "../pipeline/admitted-item.ts";
import { type StreamContext, streamItems } from "../pipeline/stream-items.ts";
import type { SessionContext } from "./session-context.ts";
import { type SharedHandlers, sharedHandlers } from "./session-service.ts";

type RequestOf<Name extends keyof SharedHandlers> = Parameters<SharedHandlers[Name]>[0];
type ResponseOf<Name extends keyof SharedHandlers> = Awaited<ReturnType<SharedHandlers[Name]>>;
type StreamName = Extract<keyof wire.SessionServiceService, `stream${string}`>;

/** The cost of an item in the call queue, relative to a unary call. */
const VALIDATION_COST = 0.25;
const WRITE_COST = 0.5;

/**
 * Creates the handlers of the item streams. Each role has its own method for writes, because a
 * proxy may authorize by method (P-111).
 */
export function createStreamMethods(
  sessions: SessionContext,
  context: StreamContext,
): Record<StreamName, handleBidiStreamingCall<Buffer, Buffer>> {
  const handlers = sharedHandlers(sessions);
  /** Without `response`, the handler returns its response already encoded. */
  function item<Name extends keyof SharedHandlers>(
    name: Name,
    request: wire.MessageFns<RequestOf<Name>>,
    response?: wire.MessageFns<ResponseOf<Name>>,
  ): ItemMethod {
    const { path } = wire.SessionServiceService[name];
    return {
      path,
      name: path.slice(1),
      field: ITEM_FIELDS[name],
      decode: (bytes) => request.decode(bytes),
      handle: handlers[name],
      encode: response
        ? (value: ResponseOf<Name>) => encodeItem(response, value)
        : (bytes: Buffer) => bytes,
    };
  }
  return {
    streamValidations: streamItems(context, {
      methods: () => [item("validateSession", wire.ValidateSessionRequest)],
      queueCost: VALIDATION_COST,
    }),
    streamDelegations: streamItems(context, {
      methods: () => [
        item("delegateSession", wire.DelegateSessionRequest, wire.DelegateSessionResponse),
      ],
      queueCost: VALIDATION_COST,
    }),
    streamIssuerWrites: streamItems(context, {
      methods: () => [
        item("createSession", wire.CreateSessionRequest, wire.CreateSessionResponse),
        item("updateSession", wire.UpdateSessionRequest, wire.UpdateSessionResponse),
        item("rotateSession", wire.RotateSessionRequest, wire.RotateSessionResponse),
      ],
      queueCost: WRITE_COST,
    }),
    streamRevokerWrites: streamItems(context, {
      methods: () => [
        item("revokeSession", wire.RevokeSessionRequest, wire.RevokeSessionResponse),
        item(
          "revokeSubjectSessions",
          wire.RevokeSubjectSessionsRequest,
          wire.RevokeSubjectSessionsResponse,
        ),
      ],
      queueCost: "priority",
    }),
    streamValidatorWrites: streamItems(context, {
      methods: () => [item("touchSessions", wire.TouchSessionsRequest, wire.TouchSessionsResponse)],
      queueCost: WRITE_COST,
    }),
  };
}
