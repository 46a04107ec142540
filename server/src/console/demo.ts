import { createHash } from "node:crypto";

import { createSessionClient, type SessionClient } from "@coatcheck/client";

import { createAuthority } from "../authority/create-authority.ts";
import { systemClock } from "../base/clock.ts";
import { randomBase62 } from "../base/random.ts";
import { SAMPLE_USERS, SampleTraffic } from "./demo-traffic.ts";

const TENANT = "acme";

const ROLES = {
  support: ["admin"],
  login: ["issuer", "validator", "revoker"],
  storefront: ["validator"],
  checkout: ["validator"],
};

/** An authority in this process, with sample traffic. */
interface Demo {
  readonly target: string;
  /** The key of the caller `support`. */
  readonly serviceKey: string;
  readonly tenant: string;
  readonly sampleUsers: readonly string[];
  close(): Promise<void>;
}

/** Starts the demo on the memory store. It writes no file, and reads no setting from the environment. */
export async function startDemo(): Promise<Demo> {
  const secret = randomBase62(43);
  // The authority starts in the past, so that the daily statistics and the audit trail have history.
  let behindMs = SampleTraffic.HISTORY_MS;
  const authority = await createAuthority({
    configurationText: configuration(secret),
    clock: { ...systemClock, wallMs: () => systemClock.wallMs() - behindMs },
    // The authority shares its event loop with its clients, so a late loop is not overload.
    limits: { eventLoopDelayMaxMs: 0, storeWaitMaxMs: 10_000 },
  });
  function service(name: keyof typeof ROLES, number: number): SessionClient {
    return createSessionClient({
      target: authority.address,
      credentials: "plaintext",
      serviceKey: secret + name,
      tenantId: TENANT,
      clientName: name,
      instanceId: `${name}-${number}`,
      deadlineMs: 10_000,
    });
  }
  const login = service("login", 1);
  const services = [service("storefront", 1), service("storefront", 2), service("checkout", 1)];
  const traffic = new SampleTraffic(login, services);
  async function close(): Promise<void> {
    await traffic.stop();
    await Promise.all([login, ...services].map((client) => client.close()));
    await authority.close();
  }
  try {
    await traffic.start((agoMs) => {
      behindMs = agoMs;
    });
  } catch (error) {
    await close();
    throw error;
  }
  const serviceKey = `${secret}support`;
  return {
    target: authority.address,
    serviceKey,
    tenant: TENANT,
    sampleUsers: SAMPLE_USERS,
    close,
  };
}

function configuration(secret: string): string {
  const callers = Object.entries(ROLES).map(([name, roles]) => {
    const hash = createHash("sha256").update(`${secret}${name}`).digest("hex");
    return { name, roles, tenants: "*", service_key_hashes: [`sha256:${hash}`] };
  });
  const policy = {
    idle_timeout: "2d",
    absolute_timeout: "7d",
    retention: "12h",
    max_sessions_per_subject: 10,
  };
  return JSON.stringify({ callers, policies: { default: policy } });
}
