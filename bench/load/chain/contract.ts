import assert from "node:assert/strict";
import { readFileSync } from "node:fs";

import { Client, credentials, Metadata, type MethodDefinition } from "@grpc/grpc-js";

const SERVER_NAME = "services.coatcheck.test";

export interface Query {
  /** The replica's index at each remaining service. The last one calls no further service. */
  readonly replicas: readonly number[];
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
  return (headers, { replicas: [replica = NaN, ...replicas] }) =>
    new Promise((resolve, reject) => {
      const client = clients[replica] ?? assert.fail();
      const metadata = Metadata.fromHttp2Headers(headers);
      const { path, responseDeserialize: decode } = GET;
      client.makeUnaryRequest(path, encode, decode, { replicas }, metadata, (error, users) => {
        if (error) reject(error);
        else resolve(users ?? []);
      });
    });
}
