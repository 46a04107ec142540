// The hand-written types that the generated src/gen/contract.ts is built from.

import type { BinaryReader, BinaryWriter } from "@bufbuild/protobuf/wire";
import type { ChannelCredentials, ClientOptions } from "@grpc/grpc-js";

/**
 * A message as an argument or a reply. Any field may be missing or `undefined`, at any depth, and
 * is then sent as its protobuf default.
 */
export type PartialMessage<Message> = {
  [Name in keyof Message]?: PartialField<Message[Name]> | undefined;
};

type PartialField<T> = T extends Uint8Array | string | number | bigint | boolean | undefined
  ? T
  : T extends readonly (infer Item)[]
    ? readonly PartialField<Item>[]
    : T extends ReadonlyMap<infer Key, infer Value>
      ? ReadonlyMap<Key, PartialField<Value>>
      : T extends { $case: infer Case; value: infer Value }
        ? { $case: Case; value: PartialField<Value> }
        : PartialMessage<T>;

/** Like `PartialMessage`, with the conversions of `create`, such as a number for a 64-bit field. */
type Initializer<T> = T extends bigint
  ? string | number | bigint
  : T extends Uint8Array | string | number | boolean | undefined
    ? T
    : T extends readonly (infer Item)[]
      ? readonly Initializer<Item>[]
      : T extends ReadonlyMap<infer Key, infer Value>
        ? ReadonlyMap<Key, Initializer<Value>>
        : T extends { $case: infer Case; value: infer Value }
          ? { $case: Case; value?: Initializer<Value> }
          : { [Name in keyof T]?: Initializer<T[Name]> | undefined };

// The unions with `Message` below are for generic code, in which the compiler cannot tell that a
// message is also a partial one.

/** Encodes, decodes and creates one message type. A decoded or created message has every field. */
export interface MessageFns<Message> {
  encode(message: Message | PartialMessage<Message>, writer?: BinaryWriter): BinaryWriter;
  decode(input: BinaryReader | Uint8Array, length?: number): Message;
  create(base?: Initializer<Message>): Message;
  fromPartial(object: Initializer<Message>): Message;
}

/** The definition of one RPC, in the form that grpc-js expects. */
export interface ServiceMethod<Path, Request, Response, IsStream, IsRequestStream = false> {
  readonly path: Path;
  readonly requestStream: IsRequestStream;
  readonly responseStream: IsStream;
  readonly requestSerialize: (value: Request | PartialMessage<Request>) => Buffer;
  readonly requestDeserialize: (value: Buffer) => Request;
  readonly responseSerialize: (value: Response | PartialMessage<Response>) => Buffer;
  readonly responseDeserialize: (value: Buffer) => Response;
}

/** The constructor of a service's gRPC client. */
export interface ClientClass<Client, Service> {
  new (address: string, credentials: ChannelCredentials, options?: Partial<ClientOptions>): Client;
  service: Service;
  serviceName: string;
}
