/*
 * Classifies why a gRPC call could not connect.
 *
 * grpc-js reports every connection failure as UNAVAILABLE. The cause appears only in free text from
 * grpc-js, Node or OpenSSL, which also contains addresses and paths. This module parses that text
 * for both the SDK and the command line. `test/api/rpc/connection-failure.test.ts` provokes each failure
 * on a real connection.
 */

/** The causes of a connection failure, each with the description that error messages use. */
export const CONNECTION_FAILURES = {
  "connection-refused": "nothing listens at the authority's address",
  "no-route": "there is no network route to the authority's address",
  "name-unknown":
    "the authority's host name could not be resolved; the target must be host:port, without https://",
  "address-invalid": "the authority's address could not be parsed; use host:port",
  "connect-timeout": "connecting to the authority timed out",
  "connection-closed":
    "the server closed the connection before the HTTP/2 handshake; it may require TLS or have rejected this client's certificate",
  "connection-lost":
    "the connection was lost before the response arrived, or a proxy could not reach the authority",
  "certificate-untrusted":
    "the authority's certificate is not signed by a CA that this client trusts",
  "certificate-expired": "the authority's certificate has expired or is not valid yet",
  "certificate-name-mismatch":
    "the authority's certificate does not match the host name that this client expects",
  "client-certificate-required": "the authority requires a client certificate",
  "client-certificate-refused": "the authority rejected this client's certificate",
  "tls-refused": "the server rejected the TLS handshake",
  "not-tls": "the peer does not speak TLS",
  "not-http2": "the server does not speak HTTP/2, or it requires TLS",
  "connection-failed": "no connection to the authority could be established",
};

/** The cause of a connection failure: a key of `CONNECTION_FAILURES`. */
export type ConnectionFailure = keyof typeof CONNECTION_FAILURES;

/** The description of `client-certificate-refused` if the client knows that it has expired. */
export const CLIENT_CERTIFICATE_EXPIRED =
  "this client's certificate has expired and must be renewed";

/** Matches the grpc-js messages for a call that was never sent because it had no connection. */
const NEVER_SENT =
  /No connection established|^Name resolution failed|No addresses resolved|^Failed to (?:parse|start HTTP\/2 stream) |Waiting for LB pick/;

/** Maps patterns in an error message to causes. The first match wins. */
const SENTENCES: readonly (readonly [part: RegExp, failure: ConnectionFailure])[] = [
  [/^Name resolution failed|No addresses resolved/, "name-unknown"],
  [/^Failed to parse /, "address-invalid"],
  [/^Deadline exceeded|ETIMEDOUT/, "connect-timeout"],
  [/ECONNREFUSED|ENOENT/, "connection-refused"],
  [/ENETUNREACH|EHOSTUNREACH|ENETDOWN|EHOSTDOWN|EADDRNOTAVAIL/, "no-route"],
  [new RegExp(CLIENT_CERTIFICATE_EXPIRED), "client-certificate-refused"],
  // TLS alerts sent by the server, numbered as in RFC 8446.
  [/SSL alert number 116\b/, "client-certificate-required"],
  [/SSL alert number 4[2-9]\b/, "client-certificate-refused"],
  [/SSL alert number \d/, "tls-refused"],
  [/wrong version number|packet length too long|http request/, "not-tls"],
  [/ERR_TLS_CERT_ALTNAME_INVALID|altnames/, "certificate-name-mismatch"],
  [/certificate (?:has expired|is not yet valid)/, "certificate-expired"],
  [/certificate/, "certificate-untrusted"],
  [/Protocol error/, "not-http2"],
  [/ECONNRESET|EPIPE|[Ss]ocket (?:closed|disconnected)|[Cc]onnection closed/, "connection-closed"],
  [/Failed to (?:connect|start)/, "connection-closed"],
];

/**
 * Returns the connection failure described by a gRPC status's `details`, or `undefined` if the
 * details do not show that the call was never sent.
 */
export function connectionFailureOf(details: string): ConnectionFailure | undefined {
  if (!NEVER_SENT.test(details)) return undefined;
  return SENTENCES.find(([part]) => part.test(details))?.[1] ?? "connection-failed";
}

/** Describes a connection failure, given the `details` from which it was classified. */
export function describeConnectionFailure(failure: ConnectionFailure, details = ""): string {
  return details.includes(CLIENT_CERTIFICATE_EXPIRED)
    ? CLIENT_CERTIFICATE_EXPIRED
    : CONNECTION_FAILURES[failure];
}
