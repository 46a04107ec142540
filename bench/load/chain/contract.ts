import assert from "node:assert/strict";
import { randomInt } from "node:crypto";
import { readFileSync } from "node:fs";

import { Client, credentials, Metadata, type MethodDefinition } from "@grpc/grpc-js";

const SERVER_NAME = "services.coatcheck.test";

export interface Query {
  /** The index of the replica at every hop. @default a random one at each */
  readonly replica?: number | undefined;
  /** If true, the service responds without calling the next one. */
  readonly isLocal?: boolean;
}

/** The user that each service of the chain saw. */
export type Users = readonly (string | undefined)[];

export type Callee = (headers: Record<string, string>, query: Query) => Promise<Users>;

function encode(message: Query | Users): Buffer {
  return Buffer.from(JSON.stringify(message));
}

/** The only method of both services. */
export const GET: MethodDefinition<Query, Users> = {
  path: "/shop.Service/Get",
  requestStream: false,
  responseStream: false,
  requestSerialize: encode,
  requestDeserialize: (bytes) => JSON.parse(bytes.toString()) as Query,
  responseSerialize: encode,
  responseDeserialize: (bytes) => JSON.parse(bytes.toString()) as Users,
};

/** Connects to a service's replicas with TLS. `directory` has the files of `coatcheck init`. */
export function connectTo(directory: string, ports: readonly number[]): Callee {
  const tls = credentials.createSsl(readFileSync(`${directory}/certificates/ca.pem`));
  const options = { "grpc.ssl_target_name_override": SERVER_NAME };
  const clients = ports.map((port) => new Client(`127.0.0.1:${port}`, tls, options));
  return (headers, query) =>
    new Promise((resolve, reject) => {
      const client = clients[query.replica ?? randomInt(clients.length)] ?? assert.fail();
      const metadata = Metadata.fromHttp2Headers(headers);
      const { path, responseDeserialize: decode } = GET;
      client.makeUnaryRequest(path, encode, decode, query, metadata, (error, users) => {
        if (error) reject(error);
        else resolve(users ?? []);
      });
    });
}
