/*
 * Checks the private TLS members of grpc-js that this package overrides.
 *
 * grpc-js has no public way to renew a channel's certificates or to omit its server name. If a
 * later version ignored an override, a client could keep trusting a CA that was removed, or verify
 * the certificate against another name.
 */
import { createSecureContext } from "node:tls";

import type { ChannelCredentials } from "@grpc/grpc-js";

/** The private part of a grpc-js connector that it passes to `tls.connect`. */
export interface Connector {
  readonly connectionOptions?: { readonly host?: string; servername?: string };
}

const CONNECTOR_METHODS = ["connect", "waitForReady", "getCallCredentials", "destroy"] as const;

/** An address that is reserved for documentation. The check opens no connection. */
const ADDRESS = "192.0.2.1";

/** Throws unless the copy of grpc-js that made `credentials` has the members that we rely on. */
export function checkGrpcInternals(credentials: ChannelCredentials): void {
  let cause: unknown;
  try {
    if (isAsExpected(credentials.constructor as typeof ChannelCredentials)) return;
  } catch (thrown) {
    cause = thrown;
  }
  throw new Error(
    "Cannot use TLS with this version of @grpc/grpc-js: the internals that Coatcheck needs to " +
      "verify and renew certificates have changed. Install @grpc/grpc-js 1.14, or upgrade Coatcheck",
    { cause },
  );
}

function isAsExpected(Credentials: typeof ChannelCredentials): boolean {
  const sample = Credentials.createFromSecureContext(createSecureContext({ ca: [] }));
  const connector = sample._createSecureConnector({ scheme: "dns", path: `${ADDRESS}:443` }, {});
  const { connectionOptions } = connector as Connector;
  return (
    sample._equals(sample) &&
    CONNECTOR_METHODS.every((name) => typeof connector[name] === "function") &&
    connectionOptions?.host === ADDRESS &&
    (connectionOptions.servername ?? ADDRESS) === ADDRESS
  );
}
