// Expectations for the generated types. contract.test.ts compiles this file, and nothing runs it.

import { promisify } from "node:util";

import {
  CreateSessionRequest,
  type Device,
  Duration,
  type MessageFns,
  type PartialMessage,
  type RevokeSessionRequest,
  type Session,
  type SessionServiceClient,
  type SessionServiceServer,
  SessionServiceService,
  type ValidateSessionRequest,
  type ValidateSessionResponse,
} from "@coatcheck/proto";
import type {
  CallOptions,
  handleUnaryCall,
  Metadata,
  MethodDefinition,
  Server,
  ServiceError,
} from "@grpc/grpc-js";
import { expectTypeOf } from "vitest";

declare const client: SessionServiceClient;
declare const server: Server;
declare const session: Session;
declare const attributes: ReadonlyMap<string, string>;
declare const done: () => void;

// A message that is read has every field, also through a mapped type.
expectTypeOf(session).toEqualTypeOf<Required<Session>>();
expectTypeOf(session.device).toEqualTypeOf<Device | undefined>();
expectTypeOf(session.subjectUpdateVersion).toEqualTypeOf<bigint | undefined>();
expectTypeOf<Pick<RevokeSessionRequest, "tenantId">>().toEqualTypeOf<{ tenantId: string }>();

// An argument may omit any field, at any depth, and may be read-only.
const request: PartialMessage<CreateSessionRequest> = {
  subject: "ada",
  policy: undefined,
  amr: ["pwd"] as const,
  attributes,
  lifetime: { idleTimeout: { seconds: 60n } },
};
client.createSession(request, done);
client.createSession(CreateSessionRequest.create(request), done);
client.revokeSession({ target: { $case: "token", value: "" } }, done);
client.batchValidateSessions({ items: [{ binding: {} }] }, done);
CreateSessionRequest.encode(request);
SessionServiceService.createSession.requestSerialize(request);
client.streamValidations().write({ items: [{ id: 1 }] });

// An argument that the encoder would misread or crash on is an error.
// @ts-expect-error The field does not exist.
client.createSession({ subjct: "ada" }, done);
// @ts-expect-error The nested field does not exist.
client.createSession({ device: { ip: "" } }, done);
// @ts-expect-error A case needs its value.
client.revokeSession({ target: { $case: "token" } }, done);
// @ts-expect-error A list has no gaps.
client.createSession({ amr: [undefined] }, done);
// @ts-expect-error A map field is a Map.
client.createSession({ attributes: {} }, done);
// @ts-expect-error Only `create` converts a number to a 64-bit integer.
Duration.encode({ seconds: 60 });
Duration.create({ seconds: 60 });

// A server reads complete requests, and may send partial replies.
const partial: Pick<SessionServiceServer, "validateSession"> = {
  validateSession: (call, reply) => {
    expectTypeOf(call.request).toEqualTypeOf<ValidateSessionRequest>();
    reply(null, { session: { device: { id: "phone" } } });
  },
};
server.addService(SessionServiceService, partial);
expectTypeOf<handleUnaryCall<ValidateSessionRequest, ValidateSessionResponse>>().toExtend<
  SessionServiceServer["validateSession"]
>();

// Inference yields the complete message, and generic code can pass a message back.
declare function typesOf<Request, Response>(
  method: MethodDefinition<Request, Response>,
): [Request, Response];
expectTypeOf(typesOf(SessionServiceService.validateSession)).toEqualTypeOf<
  [ValidateSessionRequest, ValidateSessionResponse]
>();
declare function call<Request, Response>(
  method: (
    request: Request,
    metadata: Metadata,
    options: Partial<CallOptions>,
    callback: (error: ServiceError | null, response: Response) => void,
    // eslint-disable-next-line max-params -- the signature of a grpc-js method
  ) => unknown,
  request: NoInfer<Request>,
): Response;
expectTypeOf(
  call(client.validateSession.bind(client), { token: "" }),
).toEqualTypeOf<ValidateSessionResponse>();
await promisify(client.validateSession.bind(client))({ token: "" });

function roundTrip<Message>(codec: MessageFns<Message>, message: Message): Message {
  return codec.decode(codec.encode(message).finish());
}
expectTypeOf(roundTrip(Duration, { seconds: 1n, nanos: 0 })).toEqualTypeOf<Duration>();
