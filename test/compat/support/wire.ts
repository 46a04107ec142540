import type * as Proto from "@coatcheck/proto";
import {
  Client,
  type ChannelCredentials,
  type Metadata,
  type MethodDefinition,
} from "@grpc/grpc-js";

type Methods = typeof Proto.SessionServiceService &
  typeof Proto.AdminServiceService &
  Omit<typeof Proto.RevocationServiceService, "watchRevocations">;
type RequestOf<Name extends keyof Methods> = ReturnType<Methods[Name]["requestDeserialize"]>;
type ResponseOf<Name extends keyof Methods> = ReturnType<Methods[Name]["responseDeserialize"]>;

/** Makes a unary call. Fields that are left out take their defaults. */
export type Call = <Name extends keyof Methods>(
  name: Name,
  request: Proto.PartialMessage<RequestOf<Name>>,
  metadata?: Metadata,
) => Promise<ResponseOf<Name>>;

interface Connection {
  readonly address: string;
  readonly security: ChannelCredentials;
  readonly metadata: Metadata;
}

/** Connects with the generated code of a release, so that responses have only its fields. */
export function connect(proto: typeof Proto, connection: Connection) {
  const client = new Client(connection.address, connection.security);
  const methods = {
    ...proto.SessionServiceService,
    ...proto.AdminServiceService,
    ...proto.RevocationServiceService,
  };
  const call: Call = async (name, fields, metadata = connection.metadata) => {
    const method = methods[name] as unknown as MethodDefinition<unknown, ResponseOf<typeof name>>;
    const type = `${method.path.slice(method.path.lastIndexOf("/") + 1)}Request`;
    const codec = Reflect.get(proto, type) as { create(fields: unknown): unknown };
    return await new Promise((resolve, reject) => {
      const { path, requestSerialize, responseDeserialize } = method;
      client.makeUnaryRequest(
        path,
        requestSerialize,
        responseDeserialize,
        codec.create(fields),
        metadata,
        (error, response) => {
          if (response === undefined) reject(error ?? new Error(`${name} returned nothing`));
          else resolve(response);
        },
      );
    });
  };
  return { call, close: client.close.bind(client) };
}
