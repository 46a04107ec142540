// Uses of the generated code that rule out overloads for the plain message. mapped-types.test.ts
// compiles this file, and nothing runs it.

import { promisify } from "node:util";

import {
  type ValidateSessionRequest,
  type BatchValidateSessionsRequest,
  type CreateSessionRequest,
  type Predecessor,
  Session,
  type SessionServiceClient,
} from "@coatcheck/proto";
import { Metadata } from "@grpc/grpc-js";

declare const client: SessionServiceClient, session: Readonly<Session>;
declare const request: Readonly<ValidateSessionRequest>, batch: BatchValidateSessionsRequest;
declare const creation: CreateSessionRequest, predecessor: Readonly<Predecessor>;

export const responses = [
  promisify(client.validateSession.bind(client))(request),
  promisify(client.createSession.bind(client))({ ...creation, predecessor }),
  promisify(client.batchValidateSessions.bind(client))({ ...batch, items: [request] }),
];
export const first: Parameters<SessionServiceClient["validateSession"]>[0] = request;
client.validateSession.apply(client, [request, new Metadata(), {}, () => undefined]);

declare function write<T>(codec: { encode: (message: T) => unknown }, message: T): void;
write(Session, session);

// A union of overloaded methods cannot be called.
declare const codec: typeof Session | typeof ValidateSessionRequest;
codec.encode(session as never);
