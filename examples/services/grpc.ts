// The server that every gRPC service uses.

import { aborted, promisify } from "node:util";

import type { SessionClient } from "@coatcheck/client";
import { coatcheck, toStatus } from "@coatcheck/client/grpc";
import {
  type handleUnaryCall,
  Server,
  ServerCredentials,
  type ServerUnaryCall,
  type UntypedServiceImplementation,
} from "@grpc/grpc-js";
import { loadSync, type ServiceDefinition } from "@grpc/proto-loader";

import { PROGRAMS, type ServiceName } from "./programs.ts";
import { announce, log, readTls, run } from "./runtime.ts";

/** Loads the service that <name>.proto defines. */
export function contractOf(name: ServiceName): ServiceDefinition {
  const definitions = loadSync(`${import.meta.dirname}/${name}.proto`, {
    defaults: true,
    enums: String,
    longs: String,
  });
  const service = Object.values(definitions).find((definition) => !("format" in definition));
  if (service === undefined) throw new Error(`${name}.proto defines no service`);
  return service as ServiceDefinition;
}

/** Wraps a unary handler. grpc-js ignores a rejected promise, which would crash the process. */
export function unary<Request, Response>(
  handler: (call: ServerUnaryCall<Request, Response>) => Response | Promise<Response>,
): handleUnaryCall<Request, Response> {
  return (call, done) => {
    Promise.try(handler, call).then(
      (response) => {
        done(null, response);
      },
      (error: unknown) => {
        log.error({ err: error, method: call.getPath() }, "handler failed");
        done(toStatus(error));
      },
    );
  };
}

/** Every method requires a logged-in user, and a stream ends with that user's session. */
export function createServer(
  name: ServiceName,
  handlers: UntypedServiceImplementation,
  sessions: SessionClient,
): Server {
  const auth = coatcheck(sessions, { acceptDelegation: true, logger: log });
  const server = new Server({ interceptors: [auth] });
  const contract = contractOf(name);
  const missing = Object.keys(contract).find((method) => !(method in handlers));
  if (missing !== undefined) throw new Error(`${name}.ts has no handler ${missing}`);
  server.addService(contract, handlers);
  return server;
}

/** Serves the handlers with mutual TLS until SIGTERM. */
export async function serve(
  name: ServiceName,
  handlers: UntypedServiceImplementation,
): Promise<void> {
  await run(name, async (sessions, stopping) => {
    const server = createServer(name, handlers, sessions);
    const { ca, cert, key } = readTls();
    // `true` requires a client certificate from this CA.
    const tls = ServerCredentials.createSsl(ca, [{ cert_chain: cert, private_key: key }], true);
    const address = `127.0.0.1:${PROGRAMS[name].port}`;
    await promisify(server.bindAsync.bind(server))(address, tls);
    announce({ address });

    await aborted(stopping, server);
    await promisify(server.tryShutdown.bind(server))();
  });
}
