import { type Server, ServerCredentials } from "@grpc/grpc-js";

import { formatAddress, type ListenAddress } from "../base/address.ts";
import { CANCELLATION_OPTIONS, limitCancellations } from "./cancellations.ts";
import type { CertificateFiles } from "./certificate-files.ts";
import { listenersOf, setHttp2Options } from "./internals/grpc-server.ts";
import { reloadingCredentials } from "./internals/grpc-tls.ts";

/** The address that a server listens on. */
interface BoundAddress {
  /** The address as a gRPC target, `host:port`. */
  readonly address: string;
  readonly port: number;
}

/** Returns TLS credentials that follow the certificates, or plaintext ones if there are none. */
export function serverCredentials(certificates: CertificateFiles | undefined): ServerCredentials {
  return certificates ? reloadingCredentials(certificates) : ServerCredentials.createInsecure();
}

/** Explains a bind failure and what to do about it. */
function reasonOf({ message }: Error): string {
  return message.includes("EADDRINUSE")
    ? "the address is already in use; stop the other process or change COATCHECK_LISTEN"
    : "binding failed; check that the address belongs to this machine and that this user may " +
        "open the port";
}

/**
 * Binds a server to its only address, and limits its clients' cancellations. Rejects if the address
 * is in use or unavailable.
 */
export async function bind(
  server: Server,
  { host, port }: ListenAddress,
  credentials: ServerCredentials,
): Promise<BoundAddress> {
  const target = formatAddress({ host, port });
  setHttp2Options(server, CANCELLATION_OPTIONS);
  const result = await new Promise<BoundAddress>((resolve, reject) => {
    server.bindAsync(target, credentials, (error, bound) => {
      if (error === null) resolve({ address: formatAddress({ host, port: bound }), port: bound });
      else reject(new Error(`Cannot listen on ${target}: ${reasonOf(error)}`));
    });
  });
  for (const listener of listenersOf(server)) listener.on("session", limitCancellations);
  return result;
}
