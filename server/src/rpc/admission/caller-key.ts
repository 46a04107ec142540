import { type Caller, LOCAL_CALLER } from "../../callers/caller.js";

/**
 * Returns the name that a caller's calls are counted under: its own where it is known, and
 * the address it calls from where callers are not told apart. `peer` is `host:port` as
 * grpc-js has it; the port is of one connection and not of a caller.
 */
export function callerKey(caller: Caller, peer: string): string {
  return caller === LOCAL_CALLER ? `address ${hostOf(peer)}` : `caller ${caller.name}`;
}

/** True if a name that `callerKey` gave is an address. */
export function isAddress(key: string): boolean {
  return key.startsWith("address ");
}

/** Returns the name that a caller's streams are counted under: one instance, not the fleet. */
export function streamKey(caller: Caller, peer: string): string {
  return `${caller.name} ${hostOf(peer)}`;
}

function hostOf(peer: string): string {
  const colon = peer.lastIndexOf(":");
  return colon < 0 ? peer : peer.slice(0, colon);
}
