import { type Caller, LOCAL_CALLER } from "../../configuration/callers/caller.ts";

/**
 * Returns the key under which limits count a caller's calls: its name, or its IP address if no
 * callers are configured. The peer is read only then, because grpc-js builds `host:port` on
 * every call. The port is dropped because it differs for each connection.
 */
export function callerKey(caller: Caller, call: { getPeer(): string }): string {
  return caller === LOCAL_CALLER ? `address ${hostOf(call.getPeer())}` : `caller ${caller.name}`;
}

/** True if a key from `callerKey` is based on an address. */
export function isAddressKey(key: string): boolean {
  return key.startsWith("address ");
}

/** Returns the key for counting streams. It includes the address, so the limit is per host. */
export function streamKey(caller: Caller, peer: string): string {
  return `${caller.name} ${hostOf(peer)}`;
}

function hostOf(peer: string): string {
  const colon = peer.lastIndexOf(":");
  return colon < 0 ? peer : peer.slice(0, colon);
}
