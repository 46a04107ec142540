import { readFileSync } from "node:fs";

import { Server, ServerCredentials, type sendUnaryData, type ServerUnaryCall } from "@grpc/grpc-js";

import { passThrough } from "../bare-service.ts";

// The unary baseline: grpc-js without application logic. It responds to every ValidateSession with
// the bytes of the file in its first argument, and neither decodes nor encodes messages. Three more
// files turn on mutual TLS: the clients' CA, the server's certificate and its key.
const [reply, ca, cert, key] = process.argv.slice(2).map((file) => readFileSync(file));
const credentials =
  ca && cert && key
    ? ServerCredentials.createSsl(ca, [{ cert_chain: cert, private_key: key }], true)
    : ServerCredentials.createInsecure();

function respond(_call: ServerUnaryCall<Buffer, Buffer>, callback: sendUnaryData<Buffer>): void {
  callback(null, reply);
}

const server = new Server();
const path = "/coatcheck.v1.SessionService/ValidateSession";
server.register(path, respond, passThrough, passThrough, "unary");
server.bindAsync("127.0.0.1:0", credentials, (error, port) => {
  if (error) throw error;
  process.stdout.write(`listening on 127.0.0.1:${String(port)}\n`);
});
