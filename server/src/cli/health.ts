// The container's health check, written for Node because the image has no other gRPC client. It
// exits with 0 if the authority reports SERVING.
//
// Usage: node dist/cli/health.js [service] [address]
//
// The default service "" checks readiness, and "liveness" ignores Redis. The default address and
// the TLS files come from the authority's environment variables.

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

/** Returns the address to connect to, replacing a wildcard listen address with loopback. */
function addressOf({ listen: { host, port } }: EnvironmentSettings): string {
  if (host === "0.0.0.0") return `127.0.0.1:${port}`;
  if (host.includes(":")) return `[${host === "::" ? "::1" : host}]:${port}`;
  return `${host}:${port}`;
}

// The check runs on the authority's own machine, so it does not verify the server certificate. It
// presents the authority's certificate in case client certificates are required.
function security({ tls }: EnvironmentSettings): ChannelCredentials {
  if (tls === undefined) {
    return credentials.createInsecure();
  }
  const key = readPemFile(tls.keyPath, "PRIVATE KEY");
  const cert = readPemFile(tls.certPath, "CERTIFICATE");
  return omitIpServerName(credentials.createSsl(null, key, cert, { rejectUnauthorized: false }));
}

main(process.argv.slice(2));
