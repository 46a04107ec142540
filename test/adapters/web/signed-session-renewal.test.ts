// How a gateway keeps its signed sessions up to date (P-167).

import { resolveOptions } from "#client/options/client-options.ts";
import { openNetwork } from "#client/test-time/network.ts";
import type { DelegateReply, OutgoingValidation } from "#client/transport/transport.ts";
import { SessionAuthorityError } from "@coatcheck/client";
import { delegationHeaders } from "@coatcheck/client/http";
import { describe, expect, it } from "vitest";

import { createClientOn } from "../../kit/clients/on-transport.ts";
import { ADA, CALLERS, createUser, createUsers, gateOf } from "../../kit/deployment/delegation.ts";
import { CHAIN, SIGNED_HEADER, startSigning } from "../../kit/deployment/signed-sessions.ts";
import { LONG_TIMING } from "../../kit/deployment/timing.ts";
import { deployment } from "../../kit/deployment/vitest.ts";

const MINUTE = 60_000;
const OVERLOADED = new SessionAuthorityError({ reason: "overloaded", applied: "no", message: "" });

type Exchange = (real: () => Promise<DelegateReply>) => Promise<DelegateReply>;

/** Starts a gateway whose exchanges the test can count and disturb. */
async function start(gateOptions = {}, clientOptions = {}) {
  const started = await startSigning();
  const { authority, clock, gateway, session } = started;
  const names = { clientName: "test", tenantId: session.tenantId, serviceKey: CALLERS.gateway.key };
  const { transport } = openNetwork(
    resolveOptions({ ...names, clock, target: authority.address, credentials: "plaintext" }),
  );
  const delegate = transport.delegate.bind(transport);
  // Without this field, only exchanges return tokens.
  const stream = transport.streamValidation ?? expect.fail();
  Object.assign(transport, {
    streamValidation: (outgoing: OutgoingValidation) =>
      stream({ ...outgoing, call: { ...outgoing.call, headerAudiences: undefined } }),
  });
  const state: { count: number; exchange: Exchange } = { count: 0, exchange: (real) => real() };
  const pending: Promise<unknown>[] = [];
  transport.delegate = (...given) => {
    state.count += 1;
    const reply = state.exchange(() => delegate(...given));
    pending.push(reply);
    return reply;
  };
  const client = deployment.use(
    createClientOn(transport, { ...names, clock, ...LONG_TIMING.client, ...clientOptions }),
  );
  const ready = client.ready();
  await clock.advance(0);
  await ready;
  const admit = gateOf(client, { clock, ...gateOptions });
  async function signed(token = started.token) {
    return (await delegationHeaders(await admit(token), CHAIN))[SIGNED_HEADER];
  }
  let changes = 0;
  async function change({ sessionId } = session) {
    const set = { cart: String((changes += 1)) };
    await gateway.update(sessionId, { set, invalidateCaches: true });
    await clock.advance(1_500);
  }
  async function browse(seconds: number) {
    for (let second = 0; second < seconds; second += 5) {
      await signed();
      await Promise.allSettled(pending);
      await clock.advance(5_000);
    }
  }
  const first = await signed();
  return {
    ...started,
    admit,
    transport,
    state,
    signed,
    change,
    browse,
    first,
    settle: () => Promise.allSettled(pending),
  };
}

describe("a gateway", () => {
  it("reuses a signed session, and makes one exchange for all requests after a change", async () => {
    const { signed, change, first, state } = await start();
    expect(await signed()).toBe(first);

    await change();
    const values = new Set(await Promise.all([1, 2, 3, 4].map(() => signed())));

    expect([...values]).toEqual([expect.stringMatching(/^ccs1_/)]);
    expect([values.has(first), state.count]).toEqual([false, 2]);
  });

  it("renews after an event that leaves the version as it is", async () => {
    const { signed, first, state, gateway, session, clock } = await start();

    await gateway.revokeSubject("ada", { exceptSessionId: session.sessionId });
    await clock.advance(1_500);

    expect([first, undefined]).not.toContain(await signed());
    expect(state.count).toBe(2);
  });

  it("sends the token alone if the exchange fails, backs off, and recovers", async () => {
    const { signed, change, state, clock } = await start();
    await change();
    state.exchange = () => Promise.reject(OVERLOADED);

    for (let second = 0; second < 60; second += 1) {
      expect(await Promise.all([signed(), signed()])).toEqual([undefined, undefined]);
      await clock.advance(1_000);
    }
    // The attempts are at 0, 1, 3, 7, 15 and 31 s.
    expect(state.count).toBe(1 + 6);

    state.exchange = (real) => real();
    await clock.advance(3_000);
    expect(await signed()).toMatch(/^ccs1_/);
    await change();
    expect(await signed()).toMatch(/^ccs1_/);
  });

  it("sends the token alone if the exchange rejects a token that was just valid", async () => {
    const { signed, change, state } = await start();
    await change();

    state.exchange = async (real) => ({ ...(await real()), outcome: "rotated" });

    expect(await signed()).toBeUndefined();
  });

  it("backs off after an exchange that gains nothing", async () => {
    const { signed, change, state, clock } = await start();
    let reply: DelegateReply | undefined;
    state.exchange = async (real) => (reply ??= await real());
    await change();
    await signed();
    await change();

    for (let second = 0; second < 10; second += 1) {
      expect(await signed()).toBeUndefined();
      await clock.advance(1_000);
    }

    expect(state.count).toBe(2 + 4);
  });

  it("waits for no further exchange for a session that has become too large", async () => {
    const { signed, change, state, gateway, session } = await start();
    await gateway.update(session.sessionId, { set: { notes: "x".repeat(4_000) } });

    for (let count = 0; count < 3; count += 1) {
      await change();
      expect(await signed()).toBeUndefined();
    }

    expect(state.count).toBe(2);
  });

  it("asks again for a large session only when it has shrunk", async () => {
    const { signed, change, state, gateway, session, browse } = await start();
    await gateway.update(session.sessionId, { set: { notes: "x".repeat(4_000) } });
    await change();

    await browse(100);
    await change();
    await browse(100);
    expect(state.count).toBe(1 + 1);
    await gateway.update(session.sessionId, { remove: ["notes"] });
    await browse(10);

    expect(await signed()).toMatch(/^ccs1_/);
    expect(state.count).toBe(1 + 2);
  });

  it("asks again ever more rarely if the authority names no lasting cause", async () => {
    const { signed, change, state, browse } = await start();
    state.exchange = async (real) => ({ ...(await real()), signedSession: undefined });
    await change();

    // The exchanges are at 0, 10, 30 and 70 s, and the next at 150 s.
    await browse(100);
    expect(state.count).toBe(1 + 4);
    state.exchange = (real) => real();
    await browse(55);

    expect(await signed()).toMatch(/^ccs1_/);
    expect(state.count).toBe(1 + 5);
  });

  it("stops sending signed sessions at its next Sync if the setting is turned off", async () => {
    const { signed, first, state, clock, reconfigure } = await start();

    reconfigure(undefined, undefined, { signed_sessions: false });
    await clock.advance(1_500);
    expect(await signed()).toBeUndefined();

    reconfigure();
    await clock.advance(1_500);
    expect([await signed(), state.count]).toEqual([first, 1]);
  });

  it("makes no exchange after a change if the setting is off", async () => {
    const { signed, change, state, gateway, reconfigure, clock } = await start();
    reconfigure(undefined, undefined, { signed_sessions: false });
    await clock.advance(1_500);
    const { token, session } = await createUser(gateway);
    await signed(token);

    await change(session);
    await clock.advance(MINUTE);

    expect([await signed(token), state.count]).toEqual([undefined, 2]);
  });

  it("does not wait for an exchange in an outage", async () => {
    const stale = { maxStaleOnErrorMs: MINUTE };
    const { signed, change, state, authority, clock, token, admit } = await start(stale);
    await change();
    await admit(token);
    authority.startOutage();
    await clock.advance(5_000);

    expect([await signed(), state.count]).toEqual([undefined, 1]);
  });

  it("leaves half of its calls in flight to sessions without a token", async () => {
    const { signed, change, state, gateway, admit } = await start({}, { inFlightMax: 4 });
    const users = await createUsers(gateway, 6);
    for (const { token, session } of users.slice(0, 5)) {
      await signed(token);
      await change(session);
    }
    for (const { token } of users) await admit(token);
    const before = state.count;

    const values = await Promise.all(users.map(({ token }) => signed(token)));

    expect(values.map((value) => value !== undefined)).toEqual([
      true,
      true,
      false,
      false,
      false,
      true,
    ]);
    expect(state.count - before).toBe(3);
  });

  it("stops renewing in the background if the deadline does not move", async () => {
    const { signed, state, clock, settle, gateway } = await start();
    const { token } = await gateway.create({ ...ADA, absoluteTimeoutMs: 2 * MINUTE });

    for (let second = 0; second < 115; second += 5) {
      expect(await signed(token)).toMatch(/^ccs1_/);
      await settle();
      await clock.advance(5_000);
    }

    // After its first exchange, the copy is renewed in vain at 60 and 90 s, and not at 105 s.
    expect(state.count).toBe(1 + 3);
  });

  it("goes on renewing for a user who has returned from a pause", async () => {
    const { signed, state, clock, settle, gateway } = await start();
    const { token } = await gateway.create({ ...ADA, idleTimeoutMs: 10 * MINUTE });
    await signed(token);
    await clock.advance(5 * MINUTE);

    for (let second = 0; second < 270; second += 30) {
      await clock.advance(30_000);
      await signed(token);
      await settle();
    }

    // No exchange could now replace a copy that had expired at the first idle deadline.
    state.exchange = () => Promise.reject(OVERLOADED);
    await clock.advance(40_000);
    expect(await signed(token)).toMatch(/^ccs1_/);
  });

  it("expects no signed session after a rollback, which withdraws no keys", async () => {
    const { signed, state, clock, settle, gateway, transport } = await start();
    const sync = transport.sync.bind(transport);
    transport.sync = async (...given) => ({ ...(await sync(...given)), storeTimeMs: undefined });
    state.exchange = async (real) => ({ ...(await real()), signedSession: undefined });
    await clock.advance(1_500);
    const { token } = await createUser(gateway);

    for (let second = 0; second < 40; second += 5) {
      expect(await signed(token)).toBeUndefined();
      await settle();
      await clock.advance(5_000);
    }

    expect(state.count).toBe(1 + 1);
  });

  it("renews in the background after half of the idle timeout, and never by a timer", async () => {
    const { signed, first, state, clock, settle, reconfigure, gateway } = await start();
    reconfigure(undefined, undefined, { header_lifetime: "4h", max_lifetime: "4h" });
    const { token } = await createUser(gateway);
    const older = await signed(token);

    await clock.advance(20 * MINUTE);
    expect(state.count).toBe(2);
    expect(await signed(token)).toBe(older);
    await settle();

    expect([first, older, undefined]).not.toContain(await signed(token));
    expect(state.count).toBe(3);
  });
});
