import {
  type DelegateOptions,
  type RotateOptions,
  type SessionClient,
  type SessionClientOptions,
  type TenantSessions,
  Token,
  type TokenLike,
} from "@coatcheck/client";
import { type GateOptions, SessionGate } from "@coatcheck/client/http";
import { ManualClock, startTestAuthority } from "@coatcheck/server/testing";

import { parseSeries, scrape } from "../telemetry/prometheus.ts";
import { callersSection, keyedCaller } from "./callers.ts";
import { type Keys, keysSection } from "./encryption-keys.ts";
import { deployment } from "./vitest.ts";

export const CALLERS = {
  gateway: keyedCaller("gateway", ["issuer", "validator", "revoker"], "*"),
  orders: keyedCaller("orders", ["validator"], "*"),
  billing: keyedCaller("billing", ["validator"], "*"),
};
export const ADA = {
  subject: "ada",
  aal: 1,
  device: { userAgent: "Firefox" },
  attributes: { role: "admin" },
};
/** The options of a validation that has no device to present. */
export const UNBOUND = { binding: false } as const;
const FIRST_KEY: Keys = { ids: ["one"], write: "one" };

/** Returns a configuration with delegation keys, whose sessions are bound to their user agent. */
export function delegatingConfiguration(
  keys = FIRST_KEY,
  callers = Object.values(CALLERS),
  lifetimes = {},
) {
  return {
    ...callersSection(callers),
    delegation: { ...keysSection(deployment, keys), ...lifetimes },
    policies: { default: { idle_timeout: "30m", binding: { user_agent: "enforce" } } },
  };
}

/** Returns a delegation token, by default for the caller `orders`. */
export async function delegated(
  gateway: TenantSessions,
  token: TokenLike,
  options: Partial<DelegateOptions> = {},
) {
  const result = await gateway.delegate(token, {
    audience: ["orders"],
    binding: false,
    ...options,
  });
  if (result.kind === "invalid") throw new Error(`The token is ${result.outcome}`);
  return result.token.reveal();
}

/**
 * Starts an authority on a manual clock, the clients of a gateway and a service, and a session.
 * `delegation` is added to that section of the configuration, also by `reconfigure`.
 */
export async function startDelegating(delegation = {}) {
  const clock = new ManualClock();
  const file = deployment.configurationFile(
    delegatingConfiguration(undefined, undefined, delegation),
  );
  const limits = { eventLoopDelayMaxMs: 0 };
  const authority = deployment.use(
    await startTestAuthority({
      clock,
      limits,
      configurationPath: file.path,
      metricsListen: { host: "127.0.0.1", port: 0 },
    }),
  );
  async function connect(name: keyof typeof CALLERS, options?: Partial<SessionClientOptions>) {
    const client = deployment.sdk(authority, { clock, serviceKey: CALLERS[name].key, ...options });
    await client.ready();
    return client;
  }
  function reconfigure(...[keys, callers, more]: Parameters<typeof delegatingConfiguration>) {
    file.write(delegatingConfiguration(keys, callers, { ...delegation, ...more }));
    authority.reload();
  }
  const [gateway, orders] = await Promise.all([connect("gateway"), connect("orders")]);
  const { token, session } = await gateway.create(ADA);
  return { clock, authority, connect, reconfigure, gateway, orders, token, session };
}

export async function createUser(gateway: TenantSessions) {
  return await gateway.create({ ...ADA, subject: "grace" });
}

export async function createUsers(gateway: TenantSessions, count: number) {
  const subjects = Array.from({ length: count }, (_, index) => `user-${index}`);
  return await Promise.all(subjects.map((subject) => gateway.create({ ...ADA, subject })));
}

/** Returns a function that admits a request with a session cookie or a bearer token. */
export function gateOf(sessions: SessionClient, options: GateOptions<unknown>, Gate = SessionGate) {
  const gate = new Gate(sessions, options);
  return async (credential: Token | Record<string, string>, method = "GET", agent = "Firefox") => {
    const headers: Record<string, string> = {
      "user-agent": agent,
      ...(credential instanceof Token
        ? { cookie: `__Host-session=${credential.reveal()}` }
        : credential),
    };
    const request = { method, header: (name: string) => headers[name], onEnd: () => undefined };
    return (await gate.open({ ...request, native: undefined, ipAddress: undefined })).coatcheck;
  };
}

/** Counts the authority's validations and exchanges, as unary calls or as stream items. */
export async function countCalls({ metricsAddress = "" }: { metricsAddress?: string }) {
  return parseSeries((await scrape(metricsAddress)).text)
    .filter(({ name }) => /^rpc_server_call_duration.*_count$/.test(name))
    .filter(({ labels }) => /(?:Validate|Delegate)Session$/.test(labels["rpc_method"] ?? ""))
    .reduce((sum, { value }) => sum + value, 0);
}

/** Rotates a token, and returns the new one. */
export async function rotated(
  gateway: TenantSessions,
  token: TokenLike,
  trigger: RotateOptions["trigger"],
) {
  const result = await gateway.rotate(token, { trigger });
  if (result.kind === "invalid") throw new Error(`The token is ${result.outcome}`);
  return result.token;
}
