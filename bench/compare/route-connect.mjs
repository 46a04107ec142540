import { createServer } from "node:http";

import { create, createFileRegistry } from "@bufbuild/protobuf";
import { file_google_protobuf_empty, FileDescriptorProtoSchema } from "@bufbuild/protobuf/wkt";
import { coatcheck } from "@coatcheck/client/connect";
import { Code, ConnectError } from "@connectrpc/connect";
import { connectNodeAdapter } from "@connectrpc/connect-node";
import jsonwebtoken from "jsonwebtoken";

import { bearerToken, guard, secret, sessions } from "./route-guards.mjs";
import { serve } from "./serve.mjs";

const EMPTY = ".google.protobuf.Empty";
const file = create(FileDescriptorProtoSchema, {
  name: "shop.proto",
  package: "shop",
  syntax: "proto3",
  dependency: ["google/protobuf/empty.proto"],
  service: [{ name: "Account", method: [{ name: "Me", inputType: EMPTY, outputType: EMPTY }] }],
});
const registry = createFileRegistry(file, () => file_google_protobuf_empty);

const guards = {
  bare: () => [],
  floor: () => [
    (next) => async (request) => {
      const { kind } = await sessions.validate(bearerToken(request.header.get("authorization")));
      if (kind !== "valid") throw new ConnectError(kind, Code.Unauthenticated);
      const response = await next(request);
      response.header.set("cache-control", "no-store");
      return response;
    },
  ],
  adapter: () => [coatcheck(sessions)],
  jwt: () => [
    (next) => (request) => {
      const token = bearerToken(request.header.get("authorization"));
      jsonwebtoken.verify(token, secret, { algorithms: ["HS256"] });
      return next(request);
    },
  ],
};

const handler = connectNodeAdapter({
  interceptors: guards[guard](),
  routes: (router) => router.service(registry.getService("shop.Account"), { me: () => ({}) }),
});

serve(createServer(handler));
