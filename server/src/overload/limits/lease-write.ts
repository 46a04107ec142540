import type { UpdateSessionRequest } from "@coatcheck/proto";

/**
 * True if an update renews or releases the lease of the SDK's `tokenRefresher`. Refusing these makes
 * a live holder look dead, and another process then redeems the same refresh token. Taking a lease
 * sets two attributes and is an ordinary update, so a limit stops new refreshes first.
 */
export function isLeaseWrite(request: UpdateSessionRequest): boolean {
  const { set, remove, setPrivate, removePrivate, invalidateCaches } = request;
  if (set.size + remove.length > 0 || request.idleTimeout !== undefined) return false;
  if (request.writeEvent === true) return false;
  const keys = setPrivate.size === 1 && !invalidateCaches ? [...setPrivate.keys()] : removePrivate;
  return keys.some((key) => key.endsWith("/heartbeat"));
}
