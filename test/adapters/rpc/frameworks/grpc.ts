import { promisify } from "node:util";

import * as grpc from "@grpc/grpc-js";
import { onTestFinished } from "vitest";

import type { SentHeaders } from "../application.ts";
import { ACCOUNT, type Text } from "./nice-grpc.ts";

/** Listens on a free port until the test ends, and returns the address. */
export async function bind(
  server: grpc.Server,
  credentials = grpc.ServerCredentials.createInsecure(),
): Promise<string> {
  onTestFinished(() => {
    server.forceShutdown();
  });
  return `127.0.0.1:${await promisify(server.bindAsync.bind(server))("127.0.0.1:0", credentials)}`;
}

/** Returns a function that opens a call and sends "a". On the wire, every kind is a stream. */
export function dial(address: string, credentials = grpc.credentials.createInsecure()) {
  const client = new grpc.Client(address, credentials, {
    "grpc.enable_http_proxy": 0,
    "grpc.ssl_target_name_override": "localhost",
  });
  onTestFinished(() => {
    client.close();
  });
  return (method: keyof typeof ACCOUNT, headers: SentHeaders) => {
    const { path, requestStream, requestSerialize, responseDeserialize } = ACCOUNT[method];
    const call = client.makeBidiStreamRequest(
      path,
      (message: Text) => Buffer.from(requestSerialize(message)),
      responseDeserialize,
      grpc.Metadata.fromHttp2Headers(headers),
    );
    const received: string[] = [];
    call.on("data", ({ value }: Text) => received.push(value));
    /** The name of the status, and the refusal's code if there is one. */
    const outcome = new Promise((resolve) => {
      call.on("end", resolve.bind(undefined, "OK"));
      call.on("error", ({ code, metadata }: grpc.ServiceError) => {
        resolve([grpc.status[code], ...metadata.get("coatcheck-refusal")].join(" "));
      });
    });
    call.write({ value: "a" });
    if (!requestStream) call.end();
    return { call, received, outcome };
  };
}
