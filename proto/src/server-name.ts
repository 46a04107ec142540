import { isIP } from "node:net";

import type { ChannelCredentials } from "@grpc/grpc-js";

import { checkGrpcInternals, type Connector } from "./internal/grpc-internals.ts";

/**
 * Changes TLS credentials so that they send no server name (SNI) to an IP address, and returns them.
 *
 * grpc-js sends the target's host as the server name and has no option to omit it. RFC 6066 forbids
 * an address there, and Node refuses to connect. Verification is unchanged: without a server
 * name, Node checks the certificate against `host`, which grpc-js sets to the same address.
 *
 * Throws if the private members of grpc-js that this relies on have changed.
 */
export function omitIpServerName(credentials: ChannelCredentials): ChannelCredentials {
  checkGrpcInternals(credentials);
  // oxlint-disable-next-line typescript/unbound-method -- called with its receiver below
  const createConnector = credentials._createSecureConnector;
  credentials._createSecureConnector = function (this: ChannelCredentials, ...args) {
    const connector = createConnector.apply(this, args);
    const { connectionOptions = {} } = connector as Connector;
    if (isIP(connectionOptions.servername ?? "") !== 0) delete connectionOptions.servername;
    return connector;
  };
  return credentials;
}
