import type { Server, ServerCredentials } from "@grpc/grpc-js";

import type { ListenAddress } from "../base/listen-address.js";

/** The address that a server listens on. */
interface BoundAddress {
  /** The address as a gRPC target, `host:port`. */
  readonly address: string;
  readonly port: number;
}

/** Explains a bind failure and what to do about it. */
function reasonOf({ message }: Error): string {
  return message.includes("EADDRINUSE")
    ? "the address is already in use; stop the other process or change COATCHECK_LISTEN"
    : "binding failed; check that the address belongs to this machine and that this user may " +
        "open the port";
}

/** Binds a server to an address. Rejects if the address is in use or unavailable. */
export async function bind(
  server: Server,
  { host, port }: ListenAddress,
  credentials: ServerCredentials,
): Promise<BoundAddress> {
  const name = host.includes(":") ? `[${host}]` : host;
  return await new Promise((resolve, reject) => {
    server.bindAsync(`${name}:${port}`, credentials, (error, bound) => {
      if (error === null) resolve({ address: `${name}:${bound}`, port: bound });
      else reject(new Error(`Cannot listen on ${name}:${port}: ${reasonOf(error)}`));
    });
  });
}
