import { isIP } from "node:net";

/** Returns a header of the client's request by its lower-case name. */
export type HeaderReader = (name: string) => string | undefined;

/** A client's request as the proxy describes it, over either forward-auth or ext_authz. */
export interface ProxyRequest {
  /**
   * The name of the rule, chosen by the proxy, or an empty string if the proxy named none. The edge
   * never derives it from the request path.
   */
  readonly rule: string;
  /** The client's HTTP method, or an empty string if the proxy did not send it. */
  readonly method: string;
  /** The path and query, if known. They are used only as the return path of a login redirect. */
  readonly target?: string | undefined;
  /** The client's IP address, or undefined if the edge could not determine it. */
  readonly ipAddress: string | undefined;
  readonly header: HeaderReader;
  /** Every `Authorization` header, if `header` returns only the first. */
  readonly authorizations?: readonly string[] | undefined;
  /**
   * `pass` returns the identity for a service, with an assertion if the rule has an audience.
   * `show` returns it for the user, without an assertion. `logout` revokes the session.
   */
  readonly action: "pass" | "show" | "logout";
}

/**
 * Returns the client's IP address, or undefined if there is none. It comes from the header that the
 * configuration names, or else from `peerAddress`, which the proxy itself provides.
 */
export function clientAddress(
  addressHeader: string | undefined,
  header: HeaderReader,
  peerAddress: string | undefined,
): string | undefined {
  // Envoy does not overwrite this header for a client that it considers internal.
  const isForgeable =
    addressHeader === "x-envoy-external-address" && header("x-envoy-internal") === "true";
  const list = addressHeader === undefined || isForgeable ? peerAddress : header(addressHeader);
  // The last address is the one that the proxy saw. The client can forge the earlier ones.
  const entry = list?.split(",").at(-1)?.trim() ?? "";
  // Some load balancers add the client's port.
  const [, v6, v4] = /^\[(.+)\](?::\d+)?$|^([\d.]+):\d+$/.exec(entry) ?? [];
  const address = v6 ?? v4 ?? entry;
  return isIP(address) === 0 ? undefined : address;
}
