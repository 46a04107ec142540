import { isIP } from "node:net";

import type { ChannelCredentials } from "@grpc/grpc-js";

/** The private part of a grpc-js connector that it passes to `tls.connect`. */
interface Connector {
  readonly connectionOptions?: { servername?: string };
}

/**
 * Changes TLS credentials so that they send no server name (SNI) to an IP address, and returns them.
 *
 * grpc-js sends the target's host as the server name and has no option to omit it. RFC 6066 forbids
 * an address there, and Node 26 refuses to connect. Verification is unchanged: without a server
 * name, Node checks the certificate against `host`, which grpc-js sets to the same address.
 */
export function omitIpServerName(credentials: ChannelCredentials): ChannelCredentials {
  // eslint-disable-next-line @typescript-eslint/unbound-method -- called with its receiver below
  const createConnector = credentials._createSecureConnector;
  credentials._createSecureConnector = function (this: ChannelCredentials, ...args) {
    const connector = createConnector.apply(this, args);
    const { connectionOptions = {} } = connector as Connector;
    if (isIP(connectionOptions.servername ?? "") !== 0) delete connectionOptions.servername;
    return connector;
  };
  return credentials;
}
