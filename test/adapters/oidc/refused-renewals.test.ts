// The authority refuses writes while a refresh is in flight, but still serves reads.

import { type Clock, type SessionClient, systemClock } from "@coatcheck/client";
import { tokenRefresher } from "@coatcheck/client/oidc";
import { Redis } from "ioredis";
import { describe, expect, it, vi } from "vitest";

import { callersSection, keyedCaller } from "../../kit/deployment/callers.ts";
import { deployment } from "../../kit/deployment/vitest.ts";
import { eventually } from "../../kit/time/eventually.ts";
import { ManualClock } from "../../kit/time/manual-clock.ts";

const NEW = { refresh_token: "new" };
const POLICIES = { default: { max_private_attribute_bytes: 400 } };
const LEASE_MS = 1_000;

function isDue(secrets: ReadonlyMap<string, string>): boolean {
  return secrets.get("refresh_token") === "old";
}

/** Starts a refresh whose provider responds when the test says so. */
async function hold(client: SessionClient) {
  const privateAttributes = { refresh_token: "old" };
  const id = (await client.create({ subject: "ada", privateAttributes })).session.sessionId;
  let respond: ((tokens: typeof NEW) => void) | undefined;
  const update = vi.fn<SessionClient["update"]>(client.update.bind(client));
  const clock = new ManualClock();
  const result = tokenRefresher(
    {
      get: client.get.bind(client),
      getPrivate: client.getPrivate.bind(client),
      list: client.list.bind(client),
      update,
    },
    { isDue, clock, leaseMs: LEASE_MS, refresh: () => new Promise((done) => (respond = done)) },
  )(id, { waitMs: 60_000 });
  await eventually(() => respond !== undefined);

  /** Advances the holder's time by one poll, and waits for its renewal, if one was due. */
  async function step(): Promise<void> {
    clock.advance(100);
    await Promise.allSettled([update.mock.results.at(-1)?.value]);
  }
  async function finish(): Promise<void> {
    respond?.(NEW);
    await result;
  }
  return { id, step, finish, result, respond: () => respond?.(NEW) };
}

/** Waits for the session's tokens. In place of each pause, it runs `onPause` with the time so far. */
async function wait(client: SessionClient, id: string, onPause: (ms: number) => Promise<unknown>) {
  let nowMs = 0;
  const clock: Clock = {
    monotonicMs: () => nowMs,
    wallMs: () => NaN,
    setTimer: (delayMs, run) =>
      delayMs >= 6_000
        ? { cancel: () => undefined }
        : systemClock.setTimer(0, () => {
            onPause((nowMs += 100)).then(run, run);
          }),
  };
  const refresh = vi.fn(() => Promise.resolve({ refresh_token: "taken over" }));
  const tokens = await tokenRefresher(client, { isDue, clock, refresh, leaseMs: 30_000 })(id, {
    waitMs: 60_000,
  });
  return { tokens: Object.fromEntries(tokens), redemptions: refresh.mock.calls.length };
}

describe.for(["changes_per_tenant_max", "changes_per_caller_max"])("at %s", (limit) => {
  const [shop, mail] = ["shop", "mail"].map((name) =>
    keyedCaller(name, ["validator", "issuer", "private-reader"], "*"),
  ) as [ReturnType<typeof keyedCaller>, ReturnType<typeof keyedCaller>];
  const configuration = {
    ...callersSection([shop, mail]),
    policies: POLICIES,
    limits: { [limit]: 3, rate_window: "1h" },
  };

  it.for(["service", "instance"])("a waiter with another %s does not redeem", async (other) => {
    const redis =
      other === "instance" ? { redis: { url: (await deployment.startRedis()).url } } : {};
    const authority = await deployment.startAuthority({ configuration, ...redis });
    const client = deployment.sdk(authority, { serviceKey: shop.key });
    const waiter =
      other === "service"
        ? deployment.sdk(authority, { serviceKey: mail.key })
        : deployment.sdk(await deployment.startAuthority({ configuration, ...redis }), {
            serviceKey: shop.key,
          });
    const { id, step, finish } = await hold(client);
    for (const cart of ["1", "2"]) await client.update(id, { set: { cart } });
    await expect(client.update(id, { set: { cart: "3" } })).rejects.toMatchObject({
      reason: "rate-limited",
    });

    const result = await wait(waiter, id, (ms) => (ms < 2 * LEASE_MS ? step() : finish()));

    expect(result).toEqual({ tokens: NEW, redemptions: 0 });
  });
});

describe("while Redis is full", () => {
  async function start() {
    const redis = await deployment.startRedis();
    const authority = await deployment.startAuthority({
      configuration: { policies: POLICIES },
      redis: { url: redis.url },
    });
    const holder = await hold(deployment.sdk(authority));
    const admin = new Redis(redis.url);
    deployment.defer(admin.disconnect.bind(admin, false));
    await admin.config("SET", "maxmemory", 1);
    async function free(): Promise<void> {
      await admin.config("SET", "maxmemory", 0);
    }
    return { ...holder, free, waiter: deployment.sdk(authority) };
  }

  // The first outage ends just before the waiter would take over, and the second after that.
  it.for([900, 1_900])("for %i ms, the waiter does not redeem afterwards", async (outageMs) => {
    const { id, step, finish, free, waiter } = await start();

    const result = await wait(waiter, id, async (ms) => {
      // The waiter's next attempts come before the holder's next renewal.
      if (ms === outageMs) await free();
      else if (ms < outageMs || ms > outageMs + 200) await (ms < 3_000 ? step() : finish());
    });

    expect(result).toEqual({ tokens: NEW, redemptions: 0 });
  });

  it("the holder keeps the lease until its refused result is stored", async () => {
    const { id, step, respond, result, free, waiter } = await start();
    respond();

    const waited = await wait(waiter, id, (ms) => (ms === 1_900 ? free() : step()));

    expect(waited).toEqual({ tokens: NEW, redemptions: 0 });
    expect(Object.fromEntries(await result)).toEqual(NEW);
  });

  it("a dead holder is taken over afterwards", async () => {
    const { id, free, waiter } = await start();

    const result = await wait(waiter, id, async (ms) => {
      if (ms === 1_500) await free();
    });

    expect(result).toEqual({ tokens: { refresh_token: "taken over" }, redemptions: 1 });
  });
});
