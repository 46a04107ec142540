import {
  type ChannelCredentials,
  InterceptingCall,
  type Interceptor,
  type Listener,
  status,
} from "@grpc/grpc-js";

import {
  CLIENT_CERTIFICATE_EXPIRED,
  type ConnectionFailure,
  connectionFailureOf,
} from "./connection-failure.ts";
import { checkGrpcInternals } from "./grpc-internals.ts";

/**
 * Returns TLS credentials that call `current` for every new connection. Open connections and their
 * calls are not affected by a change.
 *
 * The certificate providers of grpc-js cannot do this job: they require a CA file, and always send
 * a server name, which `omitIpServerName` must prevent.
 *
 * Throws if the private members of grpc-js that this relies on have changed.
 */
export function renewableCredentials(current: () => ChannelCredentials): ChannelCredentials {
  // Inheriting from the caller's object keeps the class of the caller's copy of grpc-js.
  const renewable = Object.create(current()) as ChannelCredentials;
  checkGrpcInternals(renewable);
  renewable._equals = (other) => other === renewable;
  renewable._createSecureConnector = (...args) => {
    const connector = current()._createSecureConnector(...args);
    return Object.assign(Object.create(connector) as typeof connector, {
      connect: (socket) =>
        current()
          ._createSecureConnector(...args)
          .connect(socket),
    } satisfies Partial<typeof connector>);
  };
  return renewable;
}

/** The ways in which a server's refusal of a client certificate appears to the client. */
const REFUSALS: ReadonlySet<ConnectionFailure | undefined> = new Set([
  "connection-closed",
  "client-certificate-refused",
  "tls-refused",
] as const);

/**
 * Returns an interceptor that names an expired client certificate as the cause of a refused
 * connection. The authority closes such a connection without an explanation.
 */
export function explainExpiredCertificate(
  certificate: () => Buffer | undefined,
  clock: { wallMs(): number },
): Interceptor {
  const listener: Listener = {
    onReceiveStatus: (received, next) => {
      const isExpired =
        received.code === status.UNAVAILABLE &&
        REFUSALS.has(connectionFailureOf(received.details)) &&
        expiryMsOf(certificate()) <= clock.wallMs();
      const details = `No connection established: ${CLIENT_CERTIFICATE_EXPIRED}`;
      next(isExpired ? { ...received, details } : received);
    },
  };
  return (options, nextCall) =>
    new InterceptingCall(nextCall(options), {
      start: (metadata, _, next) => {
        next(metadata, listener);
      },
    });
}

function expiryMsOf(certificate: Buffer | undefined): number {
  try {
    // An import would also load Web Crypto, which slows down every command.
    const { X509Certificate } = process.getBuiltinModule("node:crypto");
    return certificate ? Date.parse(new X509Certificate(certificate).validTo) : Infinity;
  } catch {
    return Infinity;
  }
}
