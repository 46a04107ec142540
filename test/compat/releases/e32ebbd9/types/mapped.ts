// Uses of the members that this release added. mapped-types.test.ts compiles this file, and nothing
// runs it.

import type { StatusCounters, ValidationReply } from "@coatcheck/client";
import {
  type DelegateSessionRequest,
  type SessionServiceClient,
  type SessionServiceServer,
  StreamDelegationsRequest,
  SyncRevocationsResponse,
  type ValidateSessionRequest,
} from "@coatcheck/proto";
import { Metadata } from "@grpc/grpc-js";

declare const counters: StatusCounters, sync: SyncRevocationsResponse, reply: ValidationReply;
declare const olderCounters: Omit<StatusCounters, "touchesSkipped">;
declare const olderSync: Omit<SyncRevocationsResponse, "delegationKeys">;

export const skipped: number = counters.touchesSkipped;
export const keys: string[] = [...sync.delegationKeys];
export const fakes: [Partial<StatusCounters>, Partial<SyncRevocationsResponse>, ValidationReply] = [
  { ...olderCounters, touchesSkipped: undefined },
  { ...olderSync, delegationKeys: undefined },
  { ...reply, delegationKey: undefined, tokenProof: "", touchDueInMs: 0 },
];
SyncRevocationsResponse.encode(olderSync);
SyncRevocationsResponse.encode(Object.freeze(sync));

declare const generated: SessionServiceClient, exchange: Readonly<DelegateSessionRequest>;
declare const request: Readonly<ValidateSessionRequest>;
declare const frame: Readonly<StreamDelegationsRequest>;

generated.validateSession(request, (_, response) => response.tokenProof);
generated.validateSession(request, new Metadata(), (_, response) => response.touchDueIn);
generated.validateSession(request, new Metadata(), {}, (_, response) => response.delegationKey);
generated.delegateSession(exchange, (_, response) => response.renewIn);
generated.streamDelegations().write(frame);
StreamDelegationsRequest.encode(frame);

export const server: Pick<SessionServiceServer, "streamDelegations"> = {
  streamDelegations: (call) => call.write({ items: [], credit: 1, retiring: false }),
};
