// Asks an authority for its health and says it with the exit code: 0 is SERVING. A container's
// health check, because the image holds nothing that could ask but Node.
//
//   node dist/cli/health.js [service] [address]
//
// The service "" is readiness (the default), "liveness" ignores Redis. It asks where the
// environment says that the authority listens, with the authority's certificates if it has any.

import { omitIpServerName } from "@coatcheck/proto";
import { type ChannelCredentials, Client, credentials, Metadata } from "@grpc/grpc-js";
import { service as healthService } from "grpc-health-check";

import { systemClock } from "../base/clock.js";
import {
  type EnvironmentSettings,
  readEnvironment,
} from "../configuration/environment/read-environment.js";
import { readPemFile } from "../transport/certificate-files.js";
import { HEALTH_DEADLINE_MS } from "./operator/deadlines.js";

function main([service = "", address]: readonly string[]): void {
  const check = healthService["Check"];
  if (check === undefined) throw new TypeError("grpc-health-check defines no method Check");
  const settings = readEnvironment();
  const client = new Client(address ?? addressOf(settings), security(settings), {
    "grpc.enable_http_proxy": 0,
  });
  client.makeUnaryRequest(
    check.path,
    check.requestSerialize,
    check.responseDeserialize,
    { service },
    new Metadata(),
    { deadline: systemClock.wallMs() + HEALTH_DEADLINE_MS },
    (error, reply) => {
      client.close();
      const isServing = reply !== undefined && "status" in reply && reply.status === "SERVING";
      console.log(error === null ? JSON.stringify(reply) : error.message);
      process.exitCode = isServing ? 0 : 1;
    },
  );
}

/** Every interface is no place to connect to: this machine is asked by its loopback address. */
function addressOf({ listen: { host, port } }: EnvironmentSettings): string {
  if (host === "0.0.0.0") return `127.0.0.1:${port}`;
  if (host.includes(":")) return `[${host === "::" ? "::1" : host}]:${port}`;
  return `${host}:${port}`;
}

// It is asked on its own machine whether it serves, so who it is need not be proved. To an
// authority that asks for client certificates it shows the authority's own.
function security({ tls }: EnvironmentSettings): ChannelCredentials {
  if (tls === undefined) {
    return credentials.createInsecure();
  }
  const key = readPemFile(tls.keyPath, "PRIVATE KEY");
  const cert = readPemFile(tls.certPath, "CERTIFICATE");
  return omitIpServerName(credentials.createSsl(null, key, cert, { rejectUnauthorized: false }));
}

main(process.argv.slice(2));
