/** An address to listen on. */
export interface ListenAddress {
  /** An IP address or a host name. Write an IPv6 address without brackets. */
  readonly host: string;
  /** The TCP port, or 0 to pick a free port. */
  readonly port: number;
}

const LOOPBACK = /^(127(\.\d{1,3}){3}|localhost|::1)$/;

/** True if only this machine can reach the host. */
export function isLoopback(host: string): boolean {
  return LOOPBACK.test(host);
}

/** Parses `host:port`, with an IPv6 address in brackets. Returns undefined for any other string. */
export function parseAddress(text: string): ListenAddress | undefined {
  const [, bracketed, plain, digits] =
    /^(?:\[([0-9a-fA-F:.]+)\]|([^:@[\]\s]+)):(\d{1,5})$/.exec(text) ?? [];
  const host = bracketed ?? plain;
  const port = Number(digits);
  return host === undefined || !(port <= 65_535) ? undefined : Object.freeze({ host, port });
}

/** Puts 127.0.0.1 before a port without a host. Returns any other string unchanged. */
export function withDefaultHost(text: string): string {
  return /^:?\d+$/.test(text) ? `127.0.0.1:${text.replace(":", "")}` : text;
}

/** Returns `host:port`, with an IPv6 address in brackets. */
export function formatAddress({ host, port }: ListenAddress): string {
  return `${host.includes(":") ? `[${host}]` : host}:${port}`;
}
