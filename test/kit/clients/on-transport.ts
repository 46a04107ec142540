import { resolveOptions, type SessionClientOptions } from "#client/options/client-options.js";
import { createClient, type SessionClient } from "#client/session-client.js";
import type { Transport } from "#client/transport/transport.js";

/** Creates a client that calls `transport` instead of an authority. */
export function createClientOn(
  transport: Transport,
  options: Omit<SessionClientOptions, "target">,
): SessionClient {
  const resolved = resolveOptions({ target: "unused", ...options });
  return createClient(resolved, { transport, clock: resolved.clock, syncClock: resolved.clock });
}
