import { setTimeout as sleep } from "node:timers/promises";

import {
  createSessionClient,
  type SessionClient,
  type SessionClientOptions,
} from "@coatcheck/client";
import { ManualClock, startTestAuthority, type TestAuthority } from "@coatcheck/server/testing";
import { describe, expect, it, onTestFinished } from "vitest";

import { LONG_TIMING } from "../../kit/deployment/timing.ts";

const MINUTE = 60_000;
const DAY = 24 * 60 * MINUTE;
const BOUND_MS = 3_000;
const OUTAGE = { kind: "unavailable", reason: "store-unavailable" };

function connect(authority: TestAuthority, options: Partial<SessionClientOptions>): SessionClient {
  const client = createSessionClient({
    target: authority.address,
    credentials: "plaintext",
    tenantId: "acme",
    clientName: "shop",
    ...LONG_TIMING.client,
    ...options,
  });
  onTestFinished(() => client.close());
  return client;
}

/** Starts an authority and a ready client on one manual clock, with a cached session. */
async function start(options: Parameters<typeof startTestAuthority>[0] = {}, wallMs?: number) {
  const clock = new ManualClock(wallMs);
  const authority = await startTestAuthority({ clock, ...options });
  onTestFinished(() => authority.close());
  const sessions = connect(authority, { clock });
  await sessions.ready();
  const { token } = await sessions.create({ subject: "ada" });
  await sessions.validate(token);
  return { clock, authority, sessions, token };
}

describe("a manual clock", () => {
  it.for([30 * MINUTE, 31 * MINUTE, 3 * DAY, 29 * DAY])(
    "expires a session after %i ms",
    async (ms) => {
      const { clock, authority, sessions, token } = await start();

      await clock.advance(ms);

      expect(await sessions.validate(token)).toMatchObject({ outcome: "expired-idle" });
      expect(sessions.status()).toMatchObject({ state: "fresh", lastFailure: undefined });
      expect(authority.isReady).toBe(true);
    },
  );

  it("keeps a session until the last millisecond", async () => {
    const { clock, sessions, token } = await start();

    await clock.advance(30 * MINUTE - 1);

    expect(await sessions.validate(token)).toMatchObject({ kind: "valid" });
  });

  it("counts cache hits as activity, up to the absolute deadline", async () => {
    const policies = { default: { absoluteTimeoutMs: 120 * MINUTE } };
    const { clock, sessions, token } = await start({ policies });
    const sources = new Set<string>();

    for (let minutes = 20; minutes < 120; minutes += 20) {
      await clock.advance(20 * MINUTE);
      const result = await sessions.validate(token);
      sources.add(result.kind === "valid" ? result.source : result.kind);
    }
    await clock.advance(20 * MINUTE);

    expect([...sources].sort()).toEqual(["authority", "cache"]);
    expect(await sessions.validate(token)).toMatchObject({ outcome: "expired-absolute" });
  });

  it.for(["2001-01-01", "2040-01-01"])("can start on %s", async (date) => {
    const { sessions, token } = await start({}, Date.parse(date));

    expect(await sessions.validate(token)).toMatchObject({
      session: { createdAtMs: Date.parse(date) },
    });
    expect((await sessions.list("ada")).sessions).toHaveLength(1);
  });

  it("keeps a policy's own retention, and the other settings of the built-in policies", async () => {
    const policies = { default: { retentionMs: 10 * MINUTE } };
    const { clock, sessions, token } = await start({ policies });
    const lasting = await sessions.create({ subject: "ada", policy: "express-session" });

    await clock.advance(DAY);

    expect(await sessions.validate(token)).toMatchObject({ outcome: "not-found" });
    expect(await sessions.validate(lasting.token)).toMatchObject({ kind: "valid" });
  });

  it("lets a call in flight finish before it moves", async () => {
    const { clock, sessions } = await start();

    const [{ token }] = await Promise.all([
      sessions.create({ subject: "bob" }),
      clock.advance(DAY),
    ]);

    expect(await sessions.validate(token)).toMatchObject({ outcome: "expired-idle" });
  });

  it("notifies followers and listeners of an expiry, and of nothing before it", async () => {
    const { clock, sessions, token } = await start();
    const causes: string[] = [];
    sessions.onEnded(({ cause }) => causes.push(cause));
    const { signal } = sessions.follow(token);

    await clock.advance(29 * MINUTE);
    expect([signal.aborted, causes]).toEqual([false, []]);
    await clock.advance(2 * MINUTE);

    expect(signal.reason).toMatchObject({ outcome: "expired-idle" });
    expect(causes).toEqual(["expired-idle"]);
  });

  it("delivers another client's revocation within the staleness bound", async () => {
    const { clock, authority, sessions, token } = await start();

    await connect(authority, { clock }).revoke({ token }, { reason: "user-logout" });
    await clock.advance(BOUND_MS);

    expect(await sessions.validate(token)).toMatchObject({ outcome: "revoked" });
  });

  it("does not stop the retries of a client whose authority has closed", async () => {
    const { clock, authority, sessions, token } = await start();

    await authority.close();
    await clock.advance(BOUND_MS + 1);

    expect(await sessions.validate(token)).toMatchObject({ kind: "unavailable" });
  });

  it("runs a timer at its time, and a repeating one at doubling intervals", async () => {
    const clock = new ManualClock(0);
    const times: number[] = [];
    function repeat(): void {
      times.push(clock.wallMs());
      clock.setTimer(10, repeat);
    }
    clock.setTimer(10, repeat);

    await clock.advance(100);
    await clock.advance(10);

    expect(times).toEqual([10, 20, 40, 80, 100, 110]);
  });

  it.for([-1, NaN, Infinity, "5" as unknown as number])("refuses to advance by %s", async (ms) => {
    const clock = new ManualClock(0);

    await expect(clock.advance(ms)).rejects.toThrow("Invalid ms: it must be a finite number");
    expect(clock.wallMs()).toBe(0);
  });

  it("refuses overlapping advances", async () => {
    const clock = new ManualClock(0);

    const first = clock.advance(5);
    await expect(clock.advance(5)).rejects.toThrow("await each call of advance()");
    await first;

    expect(clock.wallMs()).toBe(5);
  });
});

describe("a simulated outage", () => {
  it("leaves cached sessions valid until the lease expires, and loses none", async () => {
    const { clock, authority, sessions, token } = await start();
    const uncached = await connect(authority, { clock }).create({ subject: "bob" });

    authority.startOutage();
    expect(authority.isReady).toBe(false);
    expect(await sessions.validate(uncached.token)).toMatchObject(OUTAGE);
    // Real time must neither end the lease nor renew it.
    await sleep(1_200);
    await clock.advance(BOUND_MS);
    expect(await sessions.validate(token)).toMatchObject({ source: "cache" });
    await clock.advance(1);
    expect(await sessions.validate(token)).toMatchObject(OUTAGE);
    expect(await sessions.validate(token, { maxStaleOnErrorMs: 10_000 })).toMatchObject({
      kind: "stale",
    });
    await expect(sessions.revoke({ token }, { reason: "user-logout" })).rejects.toMatchObject({
      reason: "store-unavailable",
      applied: "no",
    });
    await clock.advance(10 * MINUTE);
    authority.endOutage();

    expect(authority.isReady).toBe(true);
    expect(await sessions.validate(token)).toMatchObject({ kind: "valid" });
    expect(await sessions.validate(uncached.token)).toMatchObject({ kind: "valid" });
    await sessions.ready();
    expect(sessions.status().state).toBe("fresh");
  });

  it("aborts a follower after its limit", async () => {
    const { clock, authority, sessions, token } = await start();
    const { signal } = sessions.follow(token);

    authority.startOutage();
    await clock.advance(29_000);
    expect(signal.aborted).toBe(false);
    await clock.advance(10_000);

    expect(signal.reason).toMatchObject({ kind: "unavailable" });
  });

  it("works on the system clock, with unary calls", async () => {
    await using authority = await startTestAuthority();
    const sessions = connect(authority, { cacheEntriesMax: 0, batching: false });
    const { token } = await sessions.create({ subject: "ada" });

    authority.startOutage();
    expect(await sessions.validate(token)).toMatchObject(OUTAGE);
    authority.endOutage();

    expect(await sessions.validate(token)).toMatchObject({ kind: "valid" });
  });
});

it("the test authority keeps the configured limits of its store", async () => {
  const { sessions } = await start({ configurationText: "limits: { memory_sessions_max: 1 }" });

  await expect(sessions.create({ subject: "bob" })).rejects.toThrow(/full|capacity/);
});
