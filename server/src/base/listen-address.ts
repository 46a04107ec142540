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
