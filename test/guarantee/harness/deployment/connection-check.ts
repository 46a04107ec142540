import type { Transform } from "../../../kit/network/proxied-connection.ts";

/** The start of every session token. */
const TOKEN_PREFIX = "cc1_";

/**
 * Passes bytes through, and calls `onShared` if one connection carries both session tokens and a
 * client's Syncs, which would then share HTTP/2 flow control with validations (P-31).
 */
export function detectSharedConnection(clientName: string, onShared: () => void): Transform {
  // The encoded `client_name` of a Sync request, and the tag of the `instance_id` that follows it.
  const sync = `\x22${String.fromCodePoint(clientName.length)}${clientName}\x2a`;
  return ({ toServer, toClient }) => {
    const missing = new Set([TOKEN_PREFIX, sync]);
    return {
      fromServer: toClient,
      fromClient: (bytes) => {
        for (const marker of missing) {
          if (bytes.includes(marker) && missing.delete(marker) && missing.size === 0) onShared();
        }
        toServer(bytes);
      },
    };
  };
}
