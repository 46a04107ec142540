import { resolveOptions, type SessionClientOptions } from "#client/options/client-options.ts";
import { createClient, type SessionClient } from "#client/session-client.ts";
import type { Transport } from "#client/transport/transport.ts";

/** Creates a client that calls `transport` instead of an authority. */
export function createClientOn(
  transport: Transport,
  options: Omit<SessionClientOptions, "target">,
): SessionClient {
  const resolved = resolveOptions({ target: "unused", ...options });
  return createClient(resolved, { transport, clock: resolved.clock, syncClock: resolved.clock });
}
