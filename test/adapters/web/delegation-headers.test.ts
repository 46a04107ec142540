// The reuse and renewal of header tokens, and connections that outlast a rotation (P-153, P-154).

import {
  delegationHeaders,
  delegationToken,
  type GateOptions,
  type RequestSession,
} from "@coatcheck/client/http";
import { describe, expect, it } from "vitest";

import { keyedCaller } from "../../kit/deployment/callers.ts";
import {
  CALLERS,
  countCalls,
  createUsers,
  delegated,
  gateOf,
  rotated,
  startDelegating,
  UNBOUND,
} from "../../kit/deployment/delegation.ts";
import { eventually } from "../../kit/time/eventually.ts";

const TERMS = { audience: ["orders"] };
const MINUTE = 60_000;
const ACCEPT = { acceptDelegation: true };
const SECOND_KEY = { ids: ["two"], write: "two" };

async function start(options: GateOptions<unknown> = {}) {
  const started = await startDelegating();
  const { authority, clock, gateway, token } = started;
  const admit = gateOf(gateway, { clock, ...options });
  /** Lets time pass, while the user stays active. */
  async function stayActive(minutes: number) {
    for (let leftMs = minutes * MINUTE; leftMs > 0; leftMs -= 20 * MINUTE) {
      await clock.advance(Math.min(leftMs, 20 * MINUTE));
      await gateway.validate(token, UNBOUND);
      await clock.advance(0);
    }
  }
  async function header() {
    return await tokenOf(await admit(token));
  }
  return { ...started, admit, stayActive, header, calls: () => countCalls(authority) };
}

async function tokenOf(coatcheck: RequestSession, terms: object = {}) {
  const { authorization } = await delegationHeaders(coatcheck, { ...TERMS, ...terms });
  return authorization.replace("Bearer ", "");
}

function expiryOf(token: string) {
  return Number(Buffer.from(token.slice(37, -49), "base64url").toString().split(",")[2]);
}

describe("forty users, a gateway and three instances of a service", () => {
  async function startFleet() {
    const stale = { maxStaleOnErrorMs: MINUTE };
    const started = await start(stale);
    const { clock, connect, gateway, admit } = started;
    const clients = await Promise.all([1, 2, 3].map(() => connect("orders")));
    const services = clients.map((client) => gateOf(client, { clock, ...ACCEPT, ...stale }));
    const users = await createUsers(gateway, 40);
    let round = 0;
    /** Lets each user click once, and returns how many were served. */
    async function click(active = users) {
      const service = services[round++ % 3];
      const results = await Promise.allSettled(
        active.map(async ({ token }) => {
          const headers = await delegationHeaders(await admit(token), TERMS);
          await (await service(headers)).require();
        }),
      );
      return results.filter(({ status }) => status === "fulfilled").length;
    }
    async function clickThrice() {
      for (let count = 0; count < 3; count += 1) {
        await clock.advance(20_000);
        expect(await click()).toBe(40);
      }
    }
    // The users arrive in different rounds, so their cache entries differ in age.
    for (const arrived of [10, 25]) {
      await clock.advance(20_000);
      expect(await click(users.slice(0, arrived))).toBe(arrived);
    }
    await clickThrice();
    return { ...started, click, clickThrice };
  }

  it("make no call for 120 clicks with warm caches", async () => {
    const { calls, clickThrice } = await startFleet();
    // Each process validates each user once, and only the first ten users need an exchange.
    expect(await calls()).toBe(40 * 4 + 10);

    await clickThrice();

    expect(await calls()).toBe(40 * 4 + 10);
  });

  it.each([20_000, 125_000])("are served in an outage after %i ms on a page", async (pauseMs) => {
    const { authority, clock, click, clickThrice } = await startFleet();
    await clickThrice();
    await clock.advance(pauseMs);

    authority.startOutage();
    await clock.advance(10_000);

    expect(await click()).toBe(40);
  });
});

describe("a header token", () => {
  it("is the same at every gateway, and sessions of one instant fall due at different times", async () => {
    const { clock, connect, gateway, admit } = await start();
    const users = await createUsers(gateway, 40);
    const createdAtMs = clock.wallMs();
    const tokens = await Promise.all(
      users.map(async ({ token }) => await tokenOf(await admit(token))),
    );

    await clock.advance(14 * MINUTE);

    const second = gateOf(await connect("gateway"), { clock });
    for (const [index, { token }] of users.entries())
      expect(await tokenOf(await second(token))).toBe(tokens[index]);
    const minutes = tokens.map((token) => Math.ceil((expiryOf(token) - createdAtMs) / MINUTE));
    expect(Math.min(...minutes)).toBeGreaterThan(45);
    expect(Math.max(...minutes)).toBeLessThanOrEqual(60);
    expect(new Set(minutes).size).toBeGreaterThan(5);
  });

  it("is given to no other request", async () => {
    const { clock, gateway, admit, token, header } = await start();
    await header();

    const others = [
      (await delegationToken(await admit(token), TERMS)).reveal(),
      await delegated(gateway, token),
      await tokenOf(await admit(token), { lifetimeMs: 5 * MINUTE }),
    ];

    for (const other of others)
      expect(expiryOf(other) - clock.wallMs()).toBeLessThanOrEqual(5 * MINUTE);
  });

  it("is renewed by a request in its second half, which does not wait, and by no timer", async () => {
    const { clock, stayActive, header, calls, gateway } = await start();
    const first = await header();
    await stayActive(20);
    await stayActive(11);
    const [before, { misses }] = [await calls(), gateway.status().counters];
    await clock.advance(2 * MINUTE);
    expect(await calls()).toBe(before);

    expect(await header()).toBe(first);

    await eventually(async () => (await header()) !== first);
    expect(expiryOf(await header())).toBe(expiryOf(first) + 30 * MINUTE);
    expect(await calls()).toBe(before + 1 + gateway.status().counters.misses - misses);
  });

  it("is used while its renewals fail, which are spaced out, until it has three minutes left", async () => {
    const { clock, reconfigure, stayActive, header, calls, gateway } = await start();
    const first = await header();
    reconfigure(undefined, [{ ...CALLERS.gateway, roles: ["validator"] }, CALLERS.orders]);
    await stayActive((expiryOf(first) - clock.wallMs()) / MINUTE - 3.1);
    const [before, { misses }] = [await calls(), gateway.status().counters];

    for (let count = 0; count < 5; count += 1) {
      expect(await header()).toBe(first);
      await clock.advance(1_000);
    }

    expect(await calls()).toBe(before + 1 + gateway.status().counters.misses - misses);
    await clock.advance(1_001);
    await expect(header()).rejects.toMatchObject({ reason: "caller-not-allowed" });
  });

  it.each([
    ["5m", 3],
    ["10m", 3],
    ["1m", 0.6],
  ])("of %s always has %d minutes left", async (lifetime, leftMinutes) => {
    const { clock, reconfigure, header } = await start();
    reconfigure(undefined, undefined, { header_lifetime: lifetime });
    const lifetimeMs = parseInt(lifetime) * MINUTE;

    for (const share of [0, 0.15, 0.3, 0.35, 0.45, 0.55, 0.75, 0.1]) {
      await clock.advance(share * lifetimeMs);
      const leftMs = expiryOf(await header()) - clock.wallMs();
      expect(leftMs).toBeGreaterThanOrEqual(leftMinutes * MINUTE);
      expect(leftMs).toBeLessThanOrEqual(lifetimeMs);
      await clock.advance(0);
    }
  });

  it("survives an added key, and is neither sent nor accepted a minute after its key's removal", async () => {
    const { clock, reconfigure, orders, header, calls } = await start();
    const first = await header();
    await orders.validate(first, ACCEPT);
    const before = await calls();

    reconfigure({ ids: ["two", "one"], write: "two" });
    await clock.advance(5 * MINUTE);
    expect(await orders.validate(await header(), ACCEPT)).toMatchObject({ source: "cache" });
    expect(await calls()).toBe(before);

    reconfigure(SECOND_KEY);
    await clock.advance(MINUTE);
    expect(await orders.validate(first, ACCEPT)).toMatchObject({ reason: "key-unavailable" });
    expect(await orders.validate(await header(), ACCEPT)).toMatchObject({ kind: "valid" });
  });

  it("is refused a minute after its receiver was renamed", async () => {
    const { clock, reconfigure, orders, header } = await start();
    const first = await header();
    await orders.validate(first, ACCEPT);

    const renamed = { ...keyedCaller("reports", ["validator"], "*"), key: CALLERS.orders.key };
    reconfigure(undefined, [CALLERS.gateway, renamed]);
    await clock.advance(MINUTE);

    expect(await orders.validate(first, ACCEPT)).toMatchObject({ outcome: "not-found" });
  });
});

describe("a long-lived request", () => {
  /** Admits a request, and then rotates its token until the authority has forgotten that token. */
  async function startRotated(options?: GateOptions<unknown>, rotations = 12) {
    const started = await start(options);
    const { clock, gateway, admit } = started;
    const connection = await admit(started.token);
    let current = started.token;
    for (let count = 0; count < rotations; count += 1) {
      current = await rotated(gateway, current, "periodic");
      await clock.advance(MINUTE + 1_000);
    }
    return { ...started, connection, current };
  }

  it.each([1, 12])(
    "gets tokens from the cache after %i periodic rotations, until the logout",
    async (count) => {
      const { gateway, orders, connection, current, calls } = await startRotated({}, count);

      const first = await tokenOf(connection);
      const job = await delegationToken(connection, { ...TERMS, lifetimeMs: MINUTE });
      for (const each of [first, job])
        expect(await orders.validate(each, ACCEPT)).toMatchObject({ session: { subject: "ada" } });
      const before = await calls();
      expect(await tokenOf(connection)).toBe(first);
      expect(await calls()).toBe(before);

      await gateway.revoke({ token: current });
      await expect(tokenOf(connection)).rejects.toMatchObject({ status: 401, code: "revoked" });
    },
  );

  it("does not revive its retired token for anyone else", async () => {
    const { gateway, admit, token, connection } = await startRotated({}, 1);
    await tokenOf(connection);

    await expect(delegated(gateway, token)).rejects.toThrow("rotated");
    expect(await gateway.validate(token, ACCEPT)).toMatchObject({ outcome: "rotated" });
    await expect(tokenOf(await admit(token))).rejects.toMatchObject({ code: "rotated" });
  });

  it.each(["reauthentication", "login", "privilege-change"] as const)(
    "gets no token after a rotation for a %s",
    async (trigger) => {
      const { connect, clock, connection, current } = await startRotated({}, 1);
      await tokenOf(connection);

      await rotated(await connect("gateway"), current, trigger);
      await clock.advance(3_000);

      await expect(tokenOf(connection)).rejects.toMatchObject({ status: 401, code: "rotated" });
    },
  );

  it("gets 401 while the authority lacks the key of its proof", async () => {
    const { clock, reconfigure, connection } = await startRotated({}, 1);
    await tokenOf(connection);

    reconfigure(SECOND_KEY);
    await clock.advance(MINUTE);

    await expect(tokenOf(connection)).rejects.toMatchObject({ status: 401, code: "rotated" });
    reconfigure();
    expect(await tokenOf(connection)).toMatch(/^ccd1_/);
  });

  it("takes the proof of a token that its handler has issued and delegated", async () => {
    const { clock, gateway, admit, token } = await start();
    const connection = await admit(token);
    const raised = await connection.rotate({ trigger: "privilege-change" });
    const first = await tokenOf(connection);

    await rotated(gateway, raised.token, "periodic");
    await clock.advance(2 * MINUTE);

    expect(await tokenOf(connection)).toBe(first);
  });

  it("makes one call after a change of its session", async () => {
    const { gateway, session, connection, calls } = await startRotated();
    await tokenOf(connection);
    const before = await calls();

    await gateway.update(session.sessionId, { set: { cart: "hat" }, invalidateCaches: true });
    await tokenOf(connection);

    expect(await calls()).toBe(before + 1);
  });

  it.each([0, 1])(
    "rides out an outage within the stale limit, after %i rotations",
    async (count) => {
      const { authority, clock, connection } = await startRotated(
        { maxStaleOnErrorMs: MINUTE },
        count,
      );
      const first = await tokenOf(connection);
      authority.startOutage();

      await clock.advance(50_000);
      expect(await tokenOf(connection)).toBe(first);
      await clock.advance(15_000);
      await expect(tokenOf(connection)).rejects.toMatchObject({ status: 503 });
    },
  );

  it.each(["its own rotation", "an update", "a delegation token"])(
    "keeps its proof if it was admitted with %s",
    async (cause) => {
      const rotation = cause === "its own rotation" ? { rotation: { everyMs: MINUTE } } : {};
      const { clock, gateway, admit, token, session } = await start(rotation);
      await gateway.validate(token, UNBOUND);
      await clock.advance(2 * MINUTE);
      if (cause === "an update") await gateway.update(session.sessionId, { set: { cart: "hat" } });
      if (cause === "a delegation token")
        await gateway.validate(await delegated(gateway, token, { audience: ["gateway"] }), ACCEPT);
      const connection = await admit(token);
      expect(connection.validation).toMatchObject({ source: "cache" });

      // In the grace period of the gate's rotation, this returns the current token.
      let current = token;
      for (let count = 0; count < 2; count += 1) {
        current = await rotated(gateway, current, "periodic");
        await clock.advance(2 * MINUTE);
      }

      expect(await tokenOf(connection)).toMatch(/^ccd1_/);
    },
  );
});
