// Tests idle timeout changes, labels, late exchanges and numeric subjects, from the SDK to the store.

import { systemClock } from "#server/base/clock.ts";
import { StoreUnavailableError } from "#server/store/store-error.ts";
import type { CreateOptions, Exchange, SessionLookup, TokenLike } from "@coatcheck/client";
import { describe, expect, it } from "vitest";

import { warmCache } from "../../kit/clients/sdk.ts";
import { deployment } from "../../kit/deployment/vitest.ts";
import { type Intercept, wrappedStore } from "../../kit/store/wrapped-store.ts";
import { eventually } from "../../kit/time/eventually.ts";

const MINUTE_MS = 60_000;
const HOUR_MS = 60 * MINUTE_MS;
const OLD_ID = "id-in-the-old-store";

/** Starts an authority with two clients. `advance` moves the clocks of all three. */
async function start(intercept: Intercept = {}) {
  let aheadMs = 0;
  const clock = {
    ...systemClock,
    wallMs: () => systemClock.wallMs() + aheadMs,
    monotonicMs: () => systemClock.monotonicMs() + aheadMs,
  };
  const policy = { idleTimeoutMs: HOUR_MS, maxSessionsPerSubject: 0 };
  const authority = await deployment.startAuthority({
    clock: { ...systemClock, wallMs: clock.wallMs },
    createStore: wrappedStore(intercept),
    drainReconnectMs: 100,
    policies: { default: policy, lenient: { ...policy, recoveryWindowMs: HOUR_MS } },
  });
  const sessions = deployment.sdk(authority, { clock });
  const other = deployment.sdk(authority, { clock });
  function advance(ms: number): void {
    aheadMs += ms;
  }
  return { sessions, other, advance, address: authority.address };
}

function recoveryTokenOf(exchange: Exchange): TokenLike {
  return exchange.kind === "exchanged"
    ? (exchange.recoveryToken ?? "")
    : expect.fail(exchange.outcome);
}

function states({ sessions }: SessionLookup): string[] {
  return sessions.map(({ subject, state }) => `${subject} ${state}`);
}

describe("the idle timeout", () => {
  it.each<[CreateOptions, number | undefined]>([
    [{}, undefined],
    [{ absoluteTimeoutMs: 2 * HOUR_MS }, undefined],
    [{ idleTimeoutMs: 5_000 }, 5_000],
    [{ maxIdleTimeoutMs: 9_000 }, 9_000],
    [{ idleTimeoutMs: 5_000, maxIdleTimeoutMs: 9_000 }, 9_000],
    [{ idleTimeoutMs: 9_000, maxIdleTimeoutMs: 5_000 }, 9_000],
    [{ idleTimeoutMs: 5_000, maxIdleTimeoutMs: 9 * HOUR_MS }, HOUR_MS],
  ])("of a session created with %j has the ceiling %s", async (options, ceilingMs) => {
    const { sessions } = await start();
    const { session } = await sessions.create(options);

    const updated = await sessions.update(session.sessionId, { idleTimeoutMs: 9 * HOUR_MS });

    expect(session.maxIdleTimeoutMs).toBe(ceilingMs);
    expect(updated.idleTimeoutMs).toBe(ceilingMs ?? HOUR_MS);
    expect(updated.session.idleExpiresAtMs).toBe(
      updated.session.lastSeenAtMs + (ceilingMs ?? HOUR_MS),
    );
    expect(updated.session.absoluteExpiresAtMs).toBe(session.absoluteExpiresAtMs);
  });

  it("is confirmed only if the update had one", async () => {
    const { sessions } = await start();
    const { sessionId } = (await sessions.create({ idleTimeoutMs: MINUTE_MS })).session;

    expect(await sessions.update(sessionId, { set: { a: "1" } })).not.toHaveProperty(
      "idleTimeoutMs",
    );
    expect(
      await sessions.update(sessionId, { set: { a: "2" }, idleTimeoutMs: 9_000 }),
    ).toMatchObject({
      idleTimeoutMs: 9_000,
      session: { version: 3, maxIdleTimeoutMs: MINUTE_MS },
    });
  });

  it("must match when an update's request id is reused", async () => {
    const { sessions } = await start();
    const { sessionId } = (await sessions.create()).session;
    await sessions.update(sessionId, { idleTimeoutMs: 9_000, requestId: "one" });

    const retry = sessions.update(sessionId, { idleTimeoutMs: 8_000, requestId: "one" });

    await expect(retry).rejects.toMatchObject({ reason: "request-id-reused" });
  });

  it("has the ceiling of the login or import, which a recovery keeps", async () => {
    const { sessions, advance } = await start();
    const lifetime = { idleTimeoutMs: MINUTE_MS, maxIdleTimeoutMs: 2 * MINUTE_MS };
    const login = { trigger: "login", bindSubject: "ada" } as const;
    const anonymous = { idleTimeoutMs: 9_000 };
    const plain = await sessions.rotate((await sessions.create(anonymous)).token, login);
    const limited = await sessions.rotate((await sessions.create(anonymous)).token, {
      ...login,
      ...lifetime,
    });
    await sessions.importSession(OLD_ID, { ...lifetime, policy: "lenient" });
    const imported = await sessions.exchange(OLD_ID);
    advance(MINUTE_MS);

    const recovered = await sessions.recover(recoveryTokenOf(imported));

    expect(plain.kind).toBe("rotated");
    expect(plain).not.toHaveProperty("session.maxIdleTimeoutMs");
    for (const result of [limited, imported, recovered]) {
      expect(result).toMatchObject({ session: { maxIdleTimeoutMs: 2 * MINUTE_MS } });
    }
  });

  it("does not expire in another cache at the old deadline after it was lengthened", async () => {
    const { sessions, other, advance } = await start();
    const { token, session } = await sessions.create({
      subject: "ada",
      idleTimeoutMs: 20_000,
      maxIdleTimeoutMs: HOUR_MS,
    });
    await warmCache(other, token.reveal());

    await sessions.update(session.sessionId, { idleTimeoutMs: HOUR_MS });
    advance(25_000);

    expect((await other.validate(token)).kind).toBe("valid");
  });

  it("reaches other caches, followers and onEnded when it is shortened", async () => {
    const { sessions, address, advance } = await start();
    const { token, session } = await sessions.create({ subject: "ada" });
    const delays: number[] = [];
    const other = deployment.sdk(address, {
      clock: {
        ...systemClock,
        setTimer: (delayMs, run) => {
          delays.push(delayMs);
          return systemClock.setTimer(delayMs, run);
        },
      },
    });
    other.onEnded(() => undefined);
    const { signal } = other.follow(token);
    await warmCache(other, token.reveal());

    await sessions.update(session.sessionId, { idleTimeoutMs: 20 * MINUTE_MS });

    // The follower and the listener each schedule a check at the new deadline.
    await eventually(
      () => delays.filter((ms) => ms > 19 * MINUTE_MS && ms <= 20 * MINUTE_MS).length >= 2,
    );
    expect(signal.aborted).toBe(false);
    advance(30 * MINUTE_MS);
    expect(await sessions.validate(token)).toMatchObject({ outcome: "expired-idle" });
  });
});

describe("lookup", () => {
  it("finds the sessions of one label and client id, live ones first", async () => {
    const { sessions } = await start();
    const labelled = { label: "sid", clientId: "shop" };
    const { token } = await sessions.create(labelled);
    await sessions.rotate(token, { trigger: "login", bindSubject: "ada", label: "sid" });
    await sessions.revoke(await sessions.create({ ...labelled, subject: "bob" }));
    await sessions.create({ ...labelled, subject: "carol", clientId: "blog" });
    await sessions.create({ ...labelled, subject: "dave", label: "other" });

    const found = await sessions.lookup("sid", { clientId: "shop" });

    expect(states(found)).toEqual(["ada active", "bob revoked", " revoked"]);
    expect(found).toMatchObject({ wasImported: false, isTruncated: false });
    expect(states(await sessions.lookup("sid"))).toEqual([]);
  });

  it("does not count as activity", async () => {
    const { sessions, advance } = await start();
    await sessions.create({ label: "sid", subject: "ada" });

    advance(HOUR_MS / 2);
    await sessions.lookup("sid");
    advance(HOUR_MS / 2);

    expect(states(await sessions.lookup("sid"))).toEqual(["ada expired"]);
  });

  it("reports truncation only if a live session is left out", async () => {
    const { sessions } = await start();
    const labelled = { label: "sid", subject: "ada" };
    for (let count = 0; count < 101; count += 1) await sessions.create(labelled);
    const full = await sessions.lookup("sid");
    await sessions.revokeSubject("ada");
    await sessions.create(labelled);

    const found = await sessions.lookup("sid");

    expect([full.sessions.length, full.isTruncated]).toEqual([100, true]);
    expect([found.sessions.length, found.isTruncated]).toEqual([100, false]);
    expect(states(found)[0]).toBe("ada active");
  });

  it("finds an imported session by its old id, also after a recovery", async () => {
    const { sessions, advance } = await start();
    const shop = { clientId: "shop" };
    await sessions.importSession(OLD_ID, { ...shop, subject: "ada", policy: "lenient" });
    const before = await sessions.lookup(OLD_ID, shop);
    const exchange = await sessions.exchange(OLD_ID);
    advance(HOUR_MS);
    await sessions.recover(recoveryTokenOf(exchange));

    for (const found of [before, await sessions.lookup(OLD_ID, shop)]) {
      expect([states(found), found.wasImported]).toEqual([["ada active"], true]);
    }
    expect(await sessions.lookup(OLD_ID)).toMatchObject({ sessions: [], wasImported: false });
  });

  it("does not take a logout in the old store for an import", async () => {
    const { sessions } = await start();
    await sessions.revokeImported(OLD_ID);

    expect((await sessions.lookup(OLD_ID)).wasImported).toBe(false);
  });

  it("fails if one partition cannot be read", async () => {
    const { sessions } = await start({
      before: (method, query) => {
        if (method === "listLabeled" && (query as { partition: number }).partition === 7) {
          throw new StoreUnavailableError("The partition is unreachable", "no");
        }
      },
    });

    await expect(sessions.lookup("sid")).rejects.toMatchObject({ reason: "store-unavailable" });
  });

  it("takes a label of 1 to 1,024 bytes, and only for a new session", async () => {
    const { sessions } = await start();
    const label = "é".repeat(512);
    const { token } = await sessions.create({ label, subject: "ada" });

    expect(states(await sessions.lookup(label))).toEqual(["ada active"]);
    await expect(sessions.create({ label: `${label}x` })).rejects.toThrow("label");
    await expect(sessions.lookup("")).rejects.toThrow("label");
    await expect(sessions.rotate(token, { trigger: "login", label })).rejects.toThrow(
      "bindSubject",
    );
    const retry = sessions.rotate(token, { trigger: "login", bindSubject: "ada", label });
    await expect(retry).rejects.toMatchObject({ reason: "subject-already-bound" });
  });
});

it("a late exchange with harmlessIfLate revokes nothing", async () => {
  const { sessions, advance } = await start();
  await sessions.importSession(OLD_ID, { subject: "ada" });
  expect((await sessions.exchange(OLD_ID, { harmlessIfLate: true })).kind).toBe("exchanged");
  advance(10 * MINUTE_MS);

  expect(await sessions.exchange(OLD_ID, { harmlessIfLate: true })).toEqual({
    kind: "invalid",
    outcome: "rotated",
  });

  expect(states(await sessions.lookup(OLD_ID))).toEqual(["ada active"]);
  expect(await sessions.exchange(OLD_ID)).toMatchObject({ ended: { reason: "token-reuse" } });
});

describe("a numeric subject", () => {
  it.each([42, 42n])("matches the subject that is its decimal string: %s", async (subject) => {
    const { sessions } = await start();
    const { token, session } = await sessions.create({ subject: "42" });

    expect((await sessions.list(subject)).sessions).toEqual([session]);
    expect(await sessions.get(session.sessionId, { subject })).toEqual(session);
    await sessions.update(session.sessionId, { subject, set: { a: "1" } });
    expect((await sessions.revoke(session, { subject: 43 })).found).toBe(false);
    await sessions.revokeSubject(subject);

    expect(await sessions.validate(token)).toMatchObject({ outcome: "revoked" });
  });

  it.each([1.5, Number.NaN, 2 ** 53])(
    "is rejected unless it is a safe integer: %s",
    async (subject) => {
      const { sessions } = await start();

      await expect(sessions.revokeSubject(subject)).rejects.toThrow("safe integer");
    },
  );
});
