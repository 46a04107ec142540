import { connect, isIP, type Socket } from "node:net";
import tls from "node:tls";

import { formatAddress } from "../../../base/address.ts";
import { peerCertificates } from "../../../base/certificate-expiry.ts";
import type { RedisCredentials } from "./login.ts";
import type { Address, RedisTarget } from "./redis-url.ts";

/** The time that one attempt to connect may take, in ms, unless a command may take longer. */
export const CONNECT_TIMEOUT_MS = 2_000;

/** Starts to connect a socket. */
export type OpenSocket = (address: Address) => Socket;

/** Returns the function that opens every socket to the nodes and Sentinels of a target. */
export function socketOpener(target: RedisTarget, credentials: () => RedisCredentials): OpenSocket {
  let hasReplied = false;
  return ({ host, port }) => {
    const socket = target.tls
      ? connectSecurely(target, { host, port }, credentials)
      : connect({ host, port });
    reportMaxClients(socket, target.tls);
    // This listener is permanent. The driver handles only a socket's first error, but a TLS alert
    // can follow a rejected certificate, and would end the process.
    socket.on("error", (error: NodeJS.ErrnoException) => {
      if (socket.bytesRead > 0) return;
      if (target.tls) {
        // Redis closes the socket as soon as it rejects a client certificate, so the reset often
        // overtakes its alert. Earlier replies prove nothing, because certificates are renewed.
        if (error.code === "ECONNRESET" || error.code === "EPIPE") error.code = "TLS_RESET";
      } else if (error.code === "ECONNRESET" && !hasReplied) {
        // A TLS port resets every plaintext connection, so it has never replied.
        error.code = "RESET_BEFORE_REPLY";
      }
    });
    socket.once("close", () => {
      hasReplied ||= socket.bytesRead > 0;
    });
    return socket;
  };
}

/**
 * Fails a socket with MAXCLIENTS if Redis greets it with that error. The driver would drop the
 * error, because Redis closes the connection before the other replies of the handshake.
 */
function reportMaxClients(socket: Socket, isTls: boolean): void {
  socket.once(isTls ? "secureConnect" : "connect", () => {
    socket.once("data", (reply: Buffer) => {
      if (!reply.toString().startsWith("-ERR max number of clients")) return;
      socket.destroy(Object.assign(new Error("Redis is at maxclients"), { code: "MAXCLIENTS" }));
    });
    if (isTls) return;
    // Send the first commands in one write. A second write would fail, and Node would then close
    // the socket without reading the reply.
    socket.cork();
    setImmediate(() => {
      socket.uncork();
    });
  });
}

/** Connects with TLS. The certificate and its name are always verified, also with a custom CA. */
function connectSecurely(
  target: RedisTarget,
  address: Address,
  credentials: () => RedisCredentials,
): Socket {
  const { tlsAuthority, tlsIdentity, tlsServerName, onHandshake } = credentials();
  const servername = tlsServerName ?? address.host;
  // The certificate of a cluster node that the URL names may have only the IP
  // address that the name resolves to.
  const acceptsIp =
    target.kind === "cluster" &&
    tlsServerName === undefined &&
    target.hosts.some(({ host }) => host === address.host);
  const socket: tls.TLSSocket = tls.connect({
    ...address,
    ...tlsIdentity,
    ...(tlsAuthority !== undefined && { ca: tlsAuthority }),
    // SNI does not allow an IP address.
    ...(isIP(servername) === 0 && { servername }),
    minVersion: "TLSv1.2",
    checkServerIdentity: (name, certificate) => {
      const mismatch = tls.checkServerIdentity(name, certificate);
      if (mismatch === undefined || !acceptsIp) return mismatch;
      return tls.checkServerIdentity(socket.remoteAddress ?? name, certificate);
    },
  });
  // Node's own listener closes the socket if the certificate has expired.
  return socket.prependOnceListener("secure", () => {
    onHandshake?.({
      socket,
      chain: {
        source: `the Redis node or Sentinel at ${formatAddress(address)}`,
        certificates: peerCertificates(socket, tlsAuthority),
        nextStep: ", and restart that server",
      },
      repeat: () => shakeHands(target, address, credentials),
    });
  });
}

/** Connects only so that `onHandshake` sees a certificate. It resolves even if that fails. */
export async function shakeHands(
  target: RedisTarget,
  address: Address,
  credentials: () => RedisCredentials,
): Promise<void> {
  const socket = socketOpener(target, credentials)(address);
  socket.setTimeout(CONNECT_TIMEOUT_MS, () => socket.destroy());
  socket.once("secureConnect", () => socket.end().resume());
  await new Promise((resolve) => socket.once("close", resolve));
}
