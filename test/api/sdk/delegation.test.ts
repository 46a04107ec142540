// P-149 to P-153.

import { promisify } from "node:util";

import { RpcError, toServiceError } from "#server/calls/status.ts";
import type { SessionClient, Validation } from "@coatcheck/client";
import {
  DelegateSessionResponse,
  type SessionServiceServer,
  SessionServiceService,
  ValidationOutcome,
} from "@coatcheck/proto";
import { Server, ServerCredentials } from "@grpc/grpc-js";
import { describe, expect, it } from "vitest";

import {
  ADA,
  CALLERS,
  delegated,
  rotated,
  startDelegating,
  UNBOUND,
} from "../../kit/deployment/delegation.ts";
import { deployment } from "../../kit/deployment/vitest.ts";
import { eventually } from "../../kit/time/eventually.ts";

const ACCEPT = { acceptDelegation: true };
const HOUR = { lifetimeMs: 3_600_000 };
const SECOND_KEY = { ids: ["two"], write: "two" };

function summary(result: Validation | undefined) {
  if (result?.kind === "valid") return result.source;
  if (result?.kind === "invalid") return result.outcome;
  return result?.kind === "unavailable" ? result.reason : result?.kind;
}

async function check(service: SessionClient, token: string, options = {}) {
  return summary(await service.validate(token, { ...ACCEPT, ...options }));
}

/** Also issues a delegation token, which `orders` has cached. */
async function start(terms = {}) {
  const started = await startDelegating();
  const job = await delegated(started.gateway, started.token, terms);
  expect(await check(started.orders, job)).toBe("authority");
  expect(await check(started.orders, job)).toBe("cache");
  return { ...started, job };
}

describe("a receiver", () => {
  it("accepts a token after six periodic rotations, sees a demotion, and refuses it after a logout", async () => {
    const { clock, gateway, orders, job, ...user } = await start(HOUR);
    let { token } = user;
    for (let count = 0; count < 6; count += 1) {
      token = await rotated(gateway, token, "periodic");
      await clock.advance(120_000);
    }
    expect(await check(orders, job)).toBe("authority");

    await gateway.updateSubject("ada", { set: { role: "guest" } });
    await clock.advance(3_000);
    const result = await orders.validate(job, ACCEPT);
    expect(result.kind === "valid" && result.session.attributes.get("role")).toBe("guest");

    await gateway.revoke({ token });
    await eventually(() => summary(orders.peek(job, ACCEPT)) === "revoked");
  });

  it("needs the option on a cache hit and for a stale result too", async () => {
    const { orders, job } = await start();

    expect(summary(orders.peek(job))).toBe("malformed");
    expect(summary(await orders.validate(job, { maxStaleOnErrorMs: 30_000 }))).toBe("malformed");
  });

  it("does not take the session's entry as proof of another token", async () => {
    const { gateway, orders, token, job } = await start();

    const other = await delegated(gateway, token, { audience: ["billing"] });

    expect(await check(orders, other)).toBe("not-found");
    expect(orders.peek(token)).toBeUndefined();
    expect(await check(orders, job)).toBe("cache");
    for (let index = 0; index < job.length; index += 1) {
      const changed = job.slice(0, index) + (job[index] === "1" ? "2" : "1") + job.slice(index + 1);
      expect(await check(orders, changed)).toBe("malformed");
    }
  });

  it("refuses a cached token in another tenant", async () => {
    const { connect, job } = await start();
    const orders = await connect("orders", { tenantIds: ["acme", "other"] });

    expect(summary(await orders.validateAnyTenant(job, ACCEPT))).toBe("authority");

    expect(await check(orders, job, { tenantId: "acme" })).toBe("cache");
    expect(await check(orders, job, { tenantId: "other" })).toBe("not-found");
  });

  it("shares one entry between the session's own token and its delegation tokens", async () => {
    const { clock, gateway, orders, token, job } = await start();
    await clock.advance(3_000);
    await orders.validate(token, UNBOUND);

    const second = await delegated(gateway, token, HOUR);
    await check(orders, second);

    for (const each of [token, job, second])
      expect(summary(orders.peek(each, { ...ACCEPT, ...UNBOUND }))).toBe("cache");
    expect(orders.status().entries).toBe(1);
  });

  it("does not let a delegation token extend the grace period of a rotated token", async () => {
    const { clock, gateway, orders, token, job } = await start();
    await gateway.rotate(token, { trigger: "periodic" });
    await clock.advance(3_000);
    expect(await orders.validate(token, { ...UNBOUND, touch: false })).toMatchObject({
      superseded: true,
    });
    expect(orders.peek(job, ACCEPT)).toMatchObject({ superseded: false });

    await check(orders, await delegated(gateway, token, HOUR));
    await clock.advance(120_000);

    expect(summary(await orders.validate(token))).toBe("rotated");
  });

  it("refuses a token after another rotation, although the new family has filled the entry", async () => {
    const { gateway, orders, token, job } = await start();
    const next = await rotated(gateway, token, "privilege-change");

    expect(await check(orders, await delegated(gateway, next))).toBe("authority");

    expect(await check(orders, job)).toBe("rotated");
  });

  it("skips the binding, but not the other conditions", async () => {
    const { orders, token, job } = await start();
    const binding = { userAgent: "grpc-node" };

    expect(await check(orders, job, { binding })).toBe("cache");
    expect(await check(orders, token, { binding })).toBe("binding-mismatch");
    expect(await check(orders, job, { requirements: { minAal: 2 } })).toBe("insufficient-aal");
    expect(await check(orders, job, { audienceClientIds: ["admin"] })).toBe("not-found");
  });

  it("causes no activity, nor does an exchange or a plain gRPC client", async () => {
    const { authority, clock, gateway, orders, token, job } = await start(HOUR);
    await clock.advance(29 * 60_000);
    await delegated(gateway, token);
    await deployment
      .api(authority, { serviceKey: CALLERS.orders.key })
      .validate("", { delegationToken: job });
    await check(orders, job);
    await check(orders, job);

    await clock.advance(55_000);
    expect(await check(orders, job)).toBe("cache");
    await clock.advance(6_000);

    expect(await check(orders, job)).toBe("expired-idle");
  });

  it("ends a cached token at its expiry, and retains the entry for the others", async () => {
    const { clock, orders, token, job } = await start({ lifetimeMs: 10_000 });
    await orders.validate(token, UNBOUND);

    await clock.advance(9_900);
    expect(orders.peek(job, ACCEPT)).toMatchObject({ kind: "valid", holdsForMs: 100 });
    await clock.advance(100);

    expect(await check(orders, job)).toBe("expired-absolute");
    expect(summary(orders.peek(token, UNBOUND))).toBe("cache");
  });

  it("returns a stale result only for a verified token, and only until it expires", async () => {
    const { authority, clock, gateway, orders, token, job } = await start({ lifetimeMs: 70_000 });
    const unverified = await delegated(gateway, token);
    const stale = { maxStaleOnErrorMs: 30_000 };
    await clock.advance(55_000);
    authority.startOutage();

    await clock.advance(10_000);
    expect(await check(orders, job, stale)).toBe("stale");
    expect(await check(orders, unverified, stale)).toBe("store-unavailable");
    await clock.advance(5_000);

    await authority.close();
    expect(await orders.validate(job, { ...ACCEPT, ...stale })).toMatchObject({
      kind: "unavailable",
    });
  });

  it("stops within the staleness bound if its caller is removed, while the others go on", async () => {
    const terms = { audience: ["orders", "billing"] };
    const { clock, connect, reconfigure, gateway, orders, token, job } = await start(terms);

    reconfigure(undefined, [CALLERS.gateway, CALLERS.billing]);
    await clock.advance(3_001);

    expect(await check(orders, job)).toBe("caller-unknown");
    const next = await delegated(gateway, token, { ...terms, ...HOUR });
    expect(await check(await connect("billing"), next)).toBe("authority");
  });
});

it("a removed key is out of use after a minute, and its jobs end at their expiry", async () => {
  const terms = { lifetimeMs: 600_000 };
  const { clock, reconfigure, gateway, orders, token, job } = await start(terms);

  reconfigure(SECOND_KEY);
  await clock.advance(60_000);

  expect(await check(orders, job, { maxStaleOnErrorMs: 30_000 })).toBe("key-unavailable");
  expect(await check(orders, await delegated(gateway, token, terms))).toBe("authority");
  await clock.advance(540_000);
  expect(await check(orders, job)).toBe("expired-absolute");
});

/** Returns a client of an instance whose handlers are replaced. It drops `delegation_token`. */
async function throughRelay(
  { authority, clock }: Awaited<ReturnType<typeof start>>,
  delegateSession?: SessionServiceServer["delegateSession"],
) {
  const { client } = deployment.api(authority, { serviceKey: CALLERS.orders.key });
  const relay = new Server();
  const handlers: Partial<SessionServiceServer> = {
    validateSession: ({ request }, done) =>
      client.validateSession({ ...request, delegationToken: "" }, done),
    delegateSession,
  };
  relay.addService(SessionServiceService, handlers);
  deployment.defer(relay.forceShutdown.bind(relay));
  const port = await promisify(relay.bindAsync.bind(relay))(
    "127.0.0.1:0",
    ServerCredentials.createInsecure(),
  );
  return deployment.sdk(`127.0.0.1:${port}`, { batching: false, clock });
}

it("a proxy that drops the field makes the token unavailable, not invalid", async () => {
  const started = await start();

  expect(await check(await throughRelay(started), started.job)).toBe("not-implemented");
});

describe("follow", () => {
  it("reports attributes after a periodic rotation, and ends at the token's expiry", async () => {
    const { clock, gateway, orders, token, job } = await start({ lifetimeMs: 200_000 });
    const roles = [];
    const { signal } = orders.follow(job, { onAttributes: (all) => roles.push(all?.get("role")) });
    await gateway.rotate(token, { trigger: "periodic" });
    await clock.advance(150_000);
    await gateway.updateSubject("ada", { set: { role: "guest" } });

    await clock.advance(49_000);
    expect([signal.aborted, roles]).toEqual([false, ["admin", "guest"]]);
    await clock.advance(4_000);

    expect(summary(signal.reason as Validation)).toBe("expired-absolute");
  });

  it("ends at a logout, and at once for a caller outside the audience", async () => {
    const { gateway, orders, token, job } = await start();
    const [named, unnamed] = [orders.follow(job), gateway.follow(job)];
    await eventually(() => summary(unnamed.signal.reason as Validation) === "not-found");
    expect(named.signal.aborted).toBe(false);

    await gateway.revoke({ token });

    await eventually(() => summary(named.signal.reason as Validation) === "revoked");
  });
});

describe("an issuer", () => {
  it("reuses a token for half its lifetime, also across a periodic rotation", async () => {
    const terms = { lifetimeMs: 20_000, audience: ["orders", "billing"] };
    const { clock, gateway, job, ...user } = await start(terms);
    const token = await rotated(gateway, user.token, "periodic");

    await clock.advance(9_999);
    expect(await delegated(gateway, token, { ...terms, audience: ["billing", "orders"] })).toBe(
      job,
    );
    expect(await delegated(gateway, token, { ...terms, audience: ["orders"] })).not.toBe(job);
    expect(await delegated(gateway, token, { ...terms, ...HOUR })).not.toBe(job);
    expect(await delegated(gateway, (await gateway.create(ADA)).token, terms)).not.toBe(job);
    await clock.advance(1);

    expect(await delegated(gateway, token, terms)).not.toBe(job);
  });

  it("gets the same token as other gateways within a minute", async () => {
    const { clock, connect, gateway, token } = await startDelegating();
    await clock.advance(60_000 - (clock.wallMs() % 60_000));
    const first = await delegated(gateway, token);

    await clock.advance(59_000);

    expect(await delegated(await connect("gateway"), token)).toBe(first);
  });

  it("cannot tell if the exchange does not find a valid session", async () => {
    const started = await start();
    const gateway = await throughRelay(started, (_call, done) => {
      done(null, DelegateSessionResponse.create({ outcome: ValidationOutcome.NOT_FOUND }));
    });

    await expect(delegated(gateway, started.token)).rejects.toMatchObject({ reason: "behind" });
  });

  it("sends no exchange during a retry delay, and resumes after it", async () => {
    const started = await start();
    let exchanges = 0;
    const gateway = await throughRelay(started, (_call, done) => {
      exchanges += 1;
      done(toServiceError(new RpcError("OVERLOADED", "busy", { retryAfterMs: 1_000 })));
    });

    for (const expected of [1, 1, 2]) {
      await expect(delegated(gateway, started.token)).rejects.toMatchObject({
        reason: "overloaded",
      });
      expect(exchanges).toBe(expected);
      await started.clock.advance(600);
    }
  });

  it("does not spend the client's retries on a missing key", async () => {
    const started = await start();
    let exchanges = 0;
    const gateway = await throughRelay(started, (_call, done) => {
      exchanges += 1;
      done(toServiceError(new RpcError("KEY_UNAVAILABLE", "no key")));
    });

    for (let count = 0; count < 4; count += 1)
      await expect(delegated(gateway, started.token)).rejects.toThrow("no key");

    expect(exchanges).toBe(12);
  });

  it("bounds the exchanges in flight", async () => {
    const { connect, token } = await startDelegating();
    const gateway = await connect("gateway", { inFlightMax: 1 });

    const first = delegated(gateway, token);
    await expect(delegated(gateway, token, HOUR)).rejects.toMatchObject({
      reason: "too-many-calls",
    });
    await first;

    expect(await delegated(gateway, token, HOUR)).toMatch(/^ccd1_/);
  });

  it("makes one exchange for a burst of requests", async () => {
    const { gateway, token } = await startDelegating();

    const results = await Promise.all(
      Array.from({ length: 200 }, () =>
        gateway.delegate(token, { ...UNBOUND, audience: ["orders"] }),
      ),
    );

    expect(new Set(results.map((result) => result.kind === "delegated" && result.token)).size).toBe(
      1,
    );
    expect(JSON.stringify(results[0])).toContain("[redacted]");
  });

  it("checks the user's token and the conditions before each reuse", async () => {
    const { gateway, token, job } = await start();

    await expect(delegated(gateway, token, { binding: { userAgent: "curl" } })).rejects.toThrow(
      "binding-mismatch",
    );
    await expect(delegated(gateway, job)).rejects.toThrow("malformed");
    await gateway.revoke({ token });
    await expect(delegated(gateway, token)).rejects.toThrow("revoked");
  });

  it("continues with a call's token if its renewal fails, but not with a job's", async () => {
    const { authority, clock, gateway, token, job } = await start();
    await delegated(gateway, token, HOUR);
    await clock.advance(61_000);

    authority.startOutage();

    expect(await delegated(gateway, token)).toBe(job);
    await expect(delegated(gateway, token, HOUR)).rejects.toMatchObject({
      reason: "store-unavailable",
    });
    authority.endOutage();
    expect(await delegated(gateway, token)).not.toBe(job);
  });

  it.each([{}, { audience: "orders" }, { audience: [] }])(
    "rejects the options %j",
    async (options) => {
      const { gateway, token } = await startDelegating();

      await expect(gateway.delegate(token, options)).rejects.toThrow("Invalid audience");
    },
  );
});
