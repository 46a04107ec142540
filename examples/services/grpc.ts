// The server that every gRPC service uses.

import { aborted, promisify } from "node:util";

import type { SessionClient } from "@coatcheck/client";
import { coatcheck } from "@coatcheck/client/grpc";
import { Server, ServerCredentials, type UntypedServiceImplementation } from "@grpc/grpc-js";
import { loadSync, type ServiceDefinition } from "@grpc/proto-loader";

import { PROGRAMS, type ServiceName } from "./programs.ts";
import { announce, logger, readTls, run } from "./runtime.ts";

/** Loads the service that <name>.proto defines. */
export function contractOf(name: ServiceName): ServiceDefinition {
  const definitions = loadSync(`${import.meta.dirname}/${name}.proto`, { defaults: true });
  const service = Object.values(definitions).find((definition) => !("format" in definition));
  if (service === undefined) throw new Error(`${name}.proto defines no service`);
  return service as ServiceDefinition;
}

/** Every method requires a logged-in user, and a stream ends with that user's session. */
export function createServer(
  name: ServiceName,
  handlers: UntypedServiceImplementation,
  sessions: SessionClient,
): Server {
  const auth = coatcheck(sessions, { acceptDelegation: true, logger });
  const server = new Server({ interceptors: [auth] });
  server.addService(contractOf(name), handlers);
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
