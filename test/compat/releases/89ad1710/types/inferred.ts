// Types that a program infers from the generated code. mapped-types.test.ts compiles this file, and
// nothing runs it.

import { promisify } from "node:util";

import {
  type CreateSessionRequest,
  type RevocationServiceClient,
  Session,
  type SessionServiceClient,
  ValidateSessionRequest,
  type ValidateSessionResponse,
  type WatchRevocationsRequest,
} from "@coatcheck/proto";
import { expectTypeOf, vi } from "vitest";

declare function read<T>(codec: {
  encode(message: T): { finish(): Uint8Array };
  decode(bytes: Uint8Array): T;
}): T;
declare function readWithProperties<T>(codec: {
  encode: (message: T) => { finish: () => Uint8Array };
  decode: (bytes: Uint8Array) => T;
}): T;
declare function encoderOf<T>(codec: { encode(message: T): unknown }): (message: T) => Buffer;

const decoded = [read(Session), readWithProperties(Session)];
export const sessions: Session[] = decoded;
const request = read(ValidateSessionRequest);
export const token: string = request.delegationToken;
expectTypeOf(encoderOf(Session)).parameter(0).toEqualTypeOf<Session>();

declare const client: SessionServiceClient;
export const seen: ValidateSessionRequest[] = [];

const spy = vi.spyOn(client, "validateSession");
seen.push(...spy.mock.calls.map(([first]) => first));
export const lengths = spy.mock.calls.map(([first]) => first.delegationToken.length);
const fake = vi.fn<SessionServiceClient["validateSession"]>();
seen.push(...fake.mock.calls.map(([first]) => first));
const encode = vi.spyOn(Session, "encode");
sessions.push(...encode.mock.calls.map(([first]) => first));

expectTypeOf<Parameters<typeof Session.encode>[0]>().toEqualTypeOf<Session>();
expectTypeOf<
  Parameters<SessionServiceClient["createSession"]>[0]
>().toEqualTypeOf<CreateSessionRequest>();
expectTypeOf<
  Parameters<RevocationServiceClient["watchRevocations"]>[0]
>().toEqualTypeOf<WatchRevocationsRequest>();

export const response = promisify<ValidateSessionRequest, ValidateSessionResponse>(
  client.validateSession.bind(client),
)(request);
