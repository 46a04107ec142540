// A gateway's cache miss or update also returns its header tokens (P-175, P-176).

import { delegationHeaders } from "@coatcheck/client/http";
import { describe, expect, it } from "vitest";

import {
  ADA,
  countCalls,
  createUser,
  createUsers,
  gateOf,
  rotated,
  UNBOUND,
} from "../../kit/deployment/delegation.ts";
import {
  CHAIN,
  SIGNED_HEADER,
  startSigning,
  usageOf,
} from "../../kit/deployment/signed-sessions.ts";
import { parseSeries, scrape } from "../../kit/telemetry/prometheus.ts";

const [ORDERS, BILLING] = [{ audience: ["orders"] }, { audience: ["billing"] }];

async function start() {
  const started = await startSigning();
  const { authority, gateway, admit } = started;
  async function signatures() {
    return parseSeries((await scrape(authority.metricsAddress ?? "")).text)
      .filter(({ name }) => name === "coatcheck_signed_sessions_total")
      .reduce((sum, { value }) => sum + value, 0);
  }
  /** Lets new users make one request each, which calls the audiences that `pick` returns. */
  async function browse(count: number, pick: (index: number) => (typeof CHAIN)[]) {
    const users = await createUsers(gateway, count);
    const before = { calls: await countCalls(authority), signatures: await signatures() };
    for (const [index, { token }] of users.entries()) {
      const coatcheck = await admit(token);
      const sent = await Promise.all(
        pick(index).map((terms) => delegationHeaders(coatcheck, terms)),
      );
      for (const headers of sent) expect(headers[SIGNED_HEADER]).toMatch(/^ccs1_/);
    }
    return {
      exchanges: (await countCalls(authority)) - before.calls - count,
      signatures: (await signatures()) - before.signatures,
    };
  }
  return { ...started, browse, signatures };
}

describe("a gateway's cache miss", () => {
  it("needs no exchange after the first, and its service makes no call", async () => {
    const { browse, gateway, headersOf, replica, exchanges } = await start();
    const orders = await replica();

    expect(await browse(30, () => [CHAIN])).toEqual({ exchanges: 1, signatures: 30 });

    const { token } = await createUser(gateway);
    expect(await (await orders.admit(await headersOf(token))).require()).toMatchObject({
      subject: "grace",
    });
    expect([usageOf(orders.client), await exchanges()]).toEqual([{ used: 1, misses: 0 }, 1]);
  });

  it("brings a token for each audience that most requests call", async () => {
    const { browse } = await start();

    expect(await browse(30, () => [ORDERS, BILLING])).toEqual({ exchanges: 2, signatures: 60 });
  });

  it("brings none if the audiences take turns", async () => {
    const { browse } = await start();

    const counts = await browse(60, (index) => [[ORDERS, BILLING, CHAIN][index % 3]]);

    // Only the second miss follows a majority for one audience.
    expect(counts).toEqual({ exchanges: 60, signatures: 61 });
  });

  it("brings none if few requests call a service", async () => {
    const { browse } = await start();

    const counts = await browse(100, (index) => (index % 10 === 0 ? [CHAIN] : []));

    expect(counts).toEqual({ exchanges: 10, signatures: 11 });
  });

  it("follows a change of the traffic in both directions", async () => {
    const { browse } = await start();
    await browse(300, () => [CHAIN]);

    expect((await browse(200, () => [])).signatures).toBeLessThan(200);
    expect(await browse(50, () => [])).toEqual({ exchanges: 0, signatures: 0 });
    expect((await browse(200, () => [CHAIN])).exchanges).toBeLessThan(200);
    expect(await browse(50, () => [CHAIN])).toEqual({ exchanges: 0, signatures: 50 });
  });

  it("brings one for every request of a burst", async () => {
    const { browse, gateway, headersOf, exchanges } = await start();
    await browse(2, () => [CHAIN]);

    for (let burst = 0; burst < 2; burst += 1)
      await Promise.all((await createUsers(gateway, 300)).map(({ token }) => headersOf(token)));

    expect(await exchanges()).toBe(1);
  });

  it("brings none to a gateway without a cache", async () => {
    const { connect, clock, token, signatures } = await start();
    const admit = gateOf(await connect("gateway", { cacheEntriesMax: 0 }), { clock });

    for (let count = 0; count < 10; count += 1) await delegationHeaders(await admit(token), CHAIN);

    expect(await signatures()).toBe(10);
  });

  it("stops bringing tokens that replace usable ones", async () => {
    const { browse, gateway, headersOf, signatures } = await start();
    await browse(1, () => [CHAIN]);
    const { token, session } = await createUser(gateway);
    await headersOf(token);
    const before = await signatures();

    // A hint that the cache cannot meet causes a miss, and the session is unchanged.
    for (let count = 0; count < 20; count += 1) {
      await gateway.validate(token, { ...UNBOUND, versionHint: session.version + 1 + count });
      await headersOf(token);
    }

    expect((await signatures()) - before).toBeLessThanOrEqual(2);
  });

  it("gives no header to a request that fails its binding", async () => {
    const { browse, gateway, admit, signatures } = await start();
    await browse(2, () => [CHAIN]);
    const { token } = await createUser(gateway);

    const thief = await admit(token, "GET", "curl");

    expect(await signatures()).toBe(3);
    await expect(delegationHeaders(thief, CHAIN)).rejects.toMatchObject({ status: 401 });
  });

  it("brings a token that ends with its token family", async () => {
    const { browse, gateway, headersOf, replica, clock } = await start();
    await browse(2, () => [CHAIN]);
    const orders = await replica();
    const { token } = await gateway.create({ ...ADA, subject: "grace" });
    const older = await headersOf(token);

    const newer = await headersOf(await rotated(gateway, token, "privilege-change"));
    await clock.advance(1_500);

    expect((await orders.admit(older)).session).toBeUndefined();
    expect((await orders.admit(newer)).session).toMatchObject({ subject: "grace" });
  });
});

describe("a request's update", () => {
  /** Lets one user make requests that update the session, and then call a service if `calls` says so. */
  async function edit(count: number, calls: (index: number) => boolean) {
    const { authority, admit, token, headersOf, replica, signatures } = await start();
    const orders = await replica();
    await headersOf();
    const before = { calls: await countCalls(authority), signatures: await signatures() };
    for (let index = 0; index < count; index += 1) {
      const coatcheck = await admit(token);
      await coatcheck.update({ set: { cart: String(index) } });
      if (!calls(index)) continue;
      const received = await orders.admit(await delegationHeaders(coatcheck, CHAIN));
      expect(received.session?.attributes.get("cart")).toBe(String(index));
    }
    return {
      exchanges: (await countCalls(authority)) - before.calls,
      signatures: (await signatures()) - before.signatures,
      ...usageOf(orders.client),
    };
  }

  it("renews the signed session, so that only the first needs an exchange", async () => {
    expect(await edit(10, () => true)).toEqual({
      exchanges: 1,
      signatures: 10,
      used: 10,
      misses: 0,
    });
  });

  it("costs no signature if few updates precede a call", async () => {
    const counts = await edit(100, (index) => index % 20 === 10);

    expect(counts).toEqual({ exchanges: 5, signatures: 5, used: 5, misses: 0 });
  });

  it("does not keep the gateway's misses from bringing their tokens", async () => {
    const { admit, token, browse } = await start();
    await browse(3, () => [CHAIN]);

    for (let index = 0; index < 20; index += 1)
      await (await admit(token)).update({ set: { cart: String(index) } });

    expect(await browse(10, () => [CHAIN])).toEqual({ exchanges: 0, signatures: 10 });
  });
});
