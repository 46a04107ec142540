import type { SessionClient, SessionClientOptions, Token } from "@coatcheck/client";
import { delegationHeaders, type GateOptions } from "@coatcheck/client/http";

import { parseSeries, scrape } from "../telemetry/prometheus.ts";
import { type CALLERS, gateOf, startDelegating } from "./delegation.ts";

export const SIGNED_HEADER = "coatcheck-signed-session";
export const CHAIN = { audience: ["orders", "billing"] };

/** Starts `startDelegating` with signed sessions, and a gateway that has these options. */
export async function startSigning(options: GateOptions<unknown> = {}) {
  const started = await startDelegating({ signed_sessions: true });
  const { authority, clock, connect, gateway } = started;
  const admit = gateOf(gateway, { clock, ...options });
  return {
    ...started,
    admit,
    /** Returns the headers that the gateway sends for a user's request. */
    headersOf: async (token: Token = started.token, terms = CHAIN) =>
      await delegationHeaders(await admit(token), terms),
    /** Starts another replica of a service, with an empty cache. */
    replica: async (
      name: keyof typeof CALLERS = "orders",
      clientOptions?: Partial<SessionClientOptions>,
    ) => {
      const client = await connect(name, clientOptions);
      return { client, admit: gateOf(client, { clock, acceptDelegation: true, ...options }) };
    },
    exchanges: async () =>
      parseSeries((await scrape(authority.metricsAddress ?? "")).text)
        .filter(({ name }) => /^rpc_server_call_duration.*_count$/.test(name))
        .filter(({ labels }) => (labels["rpc_method"] ?? "").endsWith("DelegateSession"))
        .reduce((sum, { value }) => sum + value, 0),
  };
}

/** Returns what a client did with signed sessions, and how often it needed the authority. */
export function usageOf(client: SessionClient) {
  const { signedSessionsUsed, signedSessionsIgnored, misses } = client.status().counters;
  return { used: signedSessionsUsed, misses, ...signedSessionsIgnored };
}
