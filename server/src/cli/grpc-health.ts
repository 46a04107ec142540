import { omitIpServerName } from "@coatcheck/proto";
import { type ChannelCredentials, Client, credentials, Metadata, status } from "@grpc/grpc-js";
import { service as healthService } from "grpc-health-check";

import { systemClock } from "../base/clock.ts";
import { readEnvironment } from "../configuration/environment/read-environment.ts";
import { readPemFile, type TlsFiles } from "../transport/certificate-files.ts";
import { HEALTH_DEADLINE_MS } from "./common/deadlines.ts";

const MUTUAL_TLS_HINT =
  "\nWith mutual TLS, this check presents the authority's own certificate, which fails unless " +
  "that is also a valid client certificate. Set COATCHECK_HEALTH_LISTEN to check over HTTP instead";

/** Calls the gRPC health service, and resolves to the status. Rejects if the call fails. */
export async function checkGrpcHealth(target: string, service: string): Promise<string> {
  const check = healthService["Check"];
  if (check === undefined) throw new TypeError("grpc-health-check defines no method Check");
  const { tls } = readEnvironment();
  const client = new Client(target, channelCredentials(tls), { "grpc.enable_http_proxy": 0 });
  return await new Promise((resolve, reject) => {
    client.makeUnaryRequest(
      check.path,
      check.requestSerialize,
      check.responseDeserialize,
      { service },
      new Metadata(),
      { deadline: systemClock.wallMs() + HEALTH_DEADLINE_MS },
      (error, reply) => {
        client.close();
        if (error === null) {
          resolve(reply !== undefined && "status" in reply ? String(reply.status) : "UNKNOWN");
          return;
        }
        const mayBeRefused = tls?.clientCaPath !== undefined && error.code !== status.NOT_FOUND;
        reject(new Error(error.message + (mayBeRefused ? MUTUAL_TLS_HINT : "")));
      },
    );
  });
}

// The check runs on the authority's own machine, so it does not verify the server certificate. It
// presents the authority's certificate in case client certificates are required.
function channelCredentials(tls: TlsFiles | undefined): ChannelCredentials {
  if (tls === undefined) {
    return credentials.createInsecure();
  }
  const key = readPemFile(tls.keyPath, "PRIVATE KEY");
  const cert = readPemFile(tls.certPath, "CERTIFICATE");
  return omitIpServerName(credentials.createSsl(null, key, cert, { rejectUnauthorized: false }));
}
