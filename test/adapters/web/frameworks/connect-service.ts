import { create, createFileRegistry } from "@bufbuild/protobuf";
import type { GenService } from "@bufbuild/protobuf/codegenv2";
import {
  file_google_protobuf_wrappers,
  FileDescriptorProtoSchema,
  MethodOptions_IdempotencyLevel,
  type StringValueSchema,
} from "@bufbuild/protobuf/wkt";

interface Method<Kind> {
  methodKind: Kind;
  input: typeof StringValueSchema;
  output: typeof StringValueSchema;
}

const TEXT = ".google.protobuf.StringValue";

const file = create(FileDescriptorProtoSchema, {
  name: "shop.proto",
  package: "shop",
  syntax: "proto3",
  dependency: ["google/protobuf/wrappers.proto"],
  service: [
    {
      name: "Account",
      method: [
        { name: "LogIn" },
        { name: "Me" },
        { name: "Pay" },
        {
          name: "Read",
          options: { idempotencyLevel: MethodOptions_IdempotencyLevel.NO_SIDE_EFFECTS },
        },
        { name: "Feed", serverStreaming: true },
        { name: "Upload", clientStreaming: true },
        { name: "Chat", clientStreaming: true, serverStreaming: true },
      ].map((method) => ({ ...method, inputType: TEXT, outputType: TEXT })),
    },
  ],
});

/** A service with every kind of method, as protoc-gen-es would describe it. */
export const Account = createFileRegistry(file, () => file_google_protobuf_wrappers).getService(
  "shop.Account",
) as GenService<{
  logIn: Method<"unary">;
  me: Method<"unary">;
  pay: Method<"unary">;
  read: Method<"unary">;
  feed: Method<"server_streaming">;
  upload: Method<"client_streaming">;
  chat: Method<"bidi_streaming">;
}>;
