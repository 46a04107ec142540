import type {
  DelegateOptions,
  RotateOptions,
  SessionClientOptions,
  TenantSessions,
  TokenLike,
} from "@coatcheck/client";
import { ManualClock, startTestAuthority } from "@coatcheck/server/testing";

import { callersSection, keyedCaller } from "./callers.js";
import { type Keys, keysSection } from "./encryption-keys.js";
import { deployment } from "./vitest.js";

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
const FIRST_KEY: Keys = { ids: ["one"], write: "one" };

/** Returns a configuration with delegation keys, whose sessions are bound to their user agent. */
export function delegatingConfiguration(keys = FIRST_KEY, callers = Object.values(CALLERS)) {
  return {
    ...callersSection(callers),
    delegation: keysSection(deployment, keys),
    policies: { default: { idle_timeout: "30m", binding: { user_agent: "enforce" } } },
  };
}

/** Returns a delegation token, by default for the caller `orders`. */
export async function delegated(
  gateway: TenantSessions,
  token: TokenLike,
  options: Partial<DelegateOptions> = {},
) {
  const result = await gateway.delegate(token, { audience: ["orders"], ...options });
  if (result.kind === "invalid") throw new Error(`The token is ${result.outcome}`);
  return result.token.reveal();
}

/** Starts an authority on a manual clock, the clients of a gateway and a service, and a session. */
export async function startDelegating() {
  const clock = new ManualClock();
  const file = deployment.configurationFile(delegatingConfiguration());
  const limits = { eventLoopDelayMaxMs: 0 };
  const authority = deployment.use(
    await startTestAuthority({ clock, limits, configurationPath: file.path }),
  );
  async function connect(name: keyof typeof CALLERS, options?: Partial<SessionClientOptions>) {
    const client = deployment.sdk(authority, { clock, serviceKey: CALLERS[name].key, ...options });
    await client.ready();
    return client;
  }
  function reconfigure(...settings: Parameters<typeof delegatingConfiguration>) {
    file.write(delegatingConfiguration(...settings));
    authority.reload();
  }
  const [gateway, orders] = await Promise.all([connect("gateway"), connect("orders")]);
  const { token, session } = await gateway.create(ADA);
  return { clock, authority, connect, reconfigure, gateway, orders, token, session };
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
