import { create, fromBinary, toBinary } from "@bufbuild/protobuf";
import { StringValueSchema } from "@bufbuild/protobuf/wkt";
import type { SessionClient } from "@coatcheck/client";
import { coatcheckOf } from "@coatcheck/client/grpc";
import {
  type Client,
  type ClientError,
  createChannel,
  createClient,
  Metadata,
  type Server,
  type ServiceImplementation,
  Status,
} from "nice-grpc";
import { onTestFinished } from "vitest";

import { type Framework, runRecipe } from "../application.ts";
import { GRPC_CODES } from "./connect.ts";

export interface Text {
  readonly value: string;
}

/** The messages are those of Connect's service, so that one client can call every server. */
function encode({ value }: Text): Uint8Array {
  return Buffer.from(toBinary(StringValueSchema, create(StringValueSchema, { value })));
}

function decode(bytes: Uint8Array): Text {
  return { value: fromBinary(StringValueSchema, bytes).value };
}

function method<In extends boolean, Out extends boolean>(name: string, input: In, output: Out) {
  return {
    path: `/shop.Account/${name}`,
    requestStream: input,
    responseStream: output,
    requestSerialize: encode,
    requestDeserialize: decode,
    responseSerialize: encode,
    responseDeserialize: decode,
    options: {},
  };
}

export const ACCOUNT = {
  me: method("Me", false, false),
  feed: method("Feed", false, true),
  upload: method("Upload", true, false),
  chat: method("Chat", true, true),
};

/** Serves these methods with the manual's set-up. */
export async function serveNiceGrpc(
  sessions: SessionClient,
  methods: Partial<ServiceImplementation<typeof ACCOUNT>>,
): Promise<Client<typeof ACCOUNT>> {
  const { server } = await runRecipe<{ server: Server }>("nice-grpc.ts", { sessions }, "rpc.md");
  const served = Object.entries(ACCOUNT).filter(([name]) => name in methods);
  server.add(
    Object.fromEntries(served) as typeof ACCOUNT,
    methods as ServiceImplementation<typeof ACCOUNT>,
  );
  const port = await server.listen("127.0.0.1:0");
  const channel = createChannel(`127.0.0.1:${port}`, undefined, { "grpc.enable_http_proxy": 0 });
  onTestFinished(() => {
    channel.close();
    server.forceShutdown();
  });
  return createClient(ACCOUNT, channel);
}

export const onNiceGrpc: Framework = async (application) => {
  const client = await serveNiceGrpc(application.sessions, {
    me: async (_request, context) => ({ value: await application.me(coatcheckOf(context)) }),
    async *feed(_request, { signal }) {
      for await (const value of application.feed(signal)) yield { value };
    },
  });
  return {
    codes: { ...GRPC_CODES, internal: Status.UNKNOWN },
    codeOf: (error) => (error as ClientError).code,
    me: async (headers) => (await client.me({ value: "" }, { metadata: Metadata(headers) })).value,
    async feed(headers, onItem, signal) {
      const options = { metadata: Metadata(headers), signal };
      for await (const { value } of client.feed({ value: "" }, options)) onItem(value);
    },
  };
};
