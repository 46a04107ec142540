// The hand-written types that the generated src/gen/contract.ts is built from.

import type { BinaryReader, BinaryWriter } from "@bufbuild/protobuf/wire";
import type { ChannelCredentials, ClientOptions } from "@grpc/grpc-js";

type OrUndefined<Members> = { [Name in keyof Members]: Members[Name] | undefined };

/**
 * Members that were added to a type after its first version. An object literal may omit them, so
 * older programs still compile. Reading one does not yield `undefined`, because a decoded or created
 * message has every field.
 *
 * No type modifier keeps the `?` while removing `undefined`, so this infers through a mapped type.
 * A mapped type such as `Pick` restores the `undefined`: apply it to `Required<Message>`.
 */
export type Added<Members> = Partial<Members> extends OrUndefined<infer Read> ? Read : never;

/**
 * A message as an argument. It may have a mapped type, in which added members can be `undefined`.
 * Overloads for the plain message would break programs that pass one to a function from `promisify`,
 * or call `encode` on a union of messages.
 *
 * @public
 */
export type Input<Message> = Message | Mapped<Message>;
type Mapped<T> = T extends Uint8Array | Map<unknown, unknown>
  ? T
  : { [Name in keyof T]: Mapped<T[Name]> };

type DeepPartial<T> = T extends bigint
  ? string | number | bigint
  : T extends Uint8Array | string | number | boolean | undefined
    ? T
    : T extends (infer Item)[]
      ? DeepPartial<Item>[]
      : T extends Map<unknown, unknown>
        ? Partial<T>
        : T extends { $case: string; value: unknown }
          ? { $case: T["$case"]; value?: DeepPartial<T["value"]> }
          : { [Name in keyof T]?: DeepPartial<T[Name]> };

/** Encodes, decodes and creates one message type. `encode` treats a missing field as its default, at any depth. */
export interface MessageFns<Message> {
  encode(message: Input<Message>, writer?: BinaryWriter): BinaryWriter;
  decode(input: BinaryReader | Uint8Array, length?: number): Message;
  create(base?: DeepPartial<Message>): Message;
  fromPartial(object: DeepPartial<Message>): Message;
}

/** The definition of one RPC, in the form that grpc-js expects. */
export interface ServiceMethod<Path, Request, Response, IsStream, IsRequestStream = false> {
  readonly path: Path;
  readonly requestStream: IsRequestStream;
  readonly responseStream: IsStream;
  readonly requestSerialize: (value: Request) => Buffer;
  readonly requestDeserialize: (value: Buffer) => Request;
  readonly responseSerialize: (value: Response) => Buffer;
  readonly responseDeserialize: (value: Buffer) => Response;
}

/** The constructor of a service's gRPC client. */
export interface ClientClass<Client, Service> {
  new (address: string, credentials: ChannelCredentials, options?: Partial<ClientOptions>): Client;
  service: Service;
  serviceName: string;
}
