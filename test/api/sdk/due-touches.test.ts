// Tests end to end that the SDK sends only the touches that the store would record (P-82).

import type { AuthorityOptions } from "#server/authority/create-authority.ts";
import { createMemoryStore } from "#server/store/memory/memory-store.ts";
import { ManualClock, startTestAuthority } from "#server/testing.ts";
import * as fc from "fast-check";
import { expect, it } from "vitest";

import { createTestClient } from "../../kit/clients/sdk.ts";
import { repetitions } from "../../kit/random/scale.ts";

const TOUCH_INTERVAL_MS = 60_000;
const FLUSH_MS = 5_000;
/** As in an adapter, a condition makes a cache miss a peek, which is followed by a touch. */
const WITH_CONDITION = { requirements: { minAal: 0, maxAuthAgeMs: 86_400_000 } };

/** Starts an authority and SDK processes on one manual clock, and logs what reaches the store. */
async function start(processCount: number) {
  const clock = new ManualClock();
  const reads: { readonly sessionId: string; readonly touch: boolean }[] = [];
  const options: AuthorityOptions = {
    clock,
    limits: { eventLoopDelayMaxMs: 0, queueDelayTargetMs: 0 },
    createStore: (storeOptions) => {
      const store = createMemoryStore({ ...storeOptions, clock, reapIntervalMs: 0 });
      const { sessions } = store;
      const [validate, touch] = [sessions.validate.bind(sessions), sessions.touch.bind(sessions)];
      sessions.validate = (command) => {
        reads.push(command);
        return validate(command);
      };
      sessions.touch = (partition, touches, tenantIds) => {
        reads.push(...touches.map(({ sessionId }) => ({ sessionId, touch: true })));
        return touch(partition, touches, tenantIds);
      };
      return store;
    },
  };
  const authority = await startTestAuthority(options);
  const clients = Array.from({ length: processCount }, () =>
    createTestClient(authority.address, { clock, deadlineMs: 10_000 }),
  );
  await Promise.all(clients.map((client) => client.ready()));
  return {
    clock,
    reads,
    client: (index: number) => clients[index] ?? expect.fail("no such process"),
    [Symbol.asyncDispose]: async () => {
      await Promise.all(clients.map((client) => client.close()));
      await authority.close();
    },
  };
}
type Fleet = Awaited<ReturnType<typeof start>>;

it.each([
  ["without conditions", {}],
  ["with a condition", WITH_CONDITION],
])("lets 250 of 1,900 clicks, 8 s apart, reach the store: %s", async (_, options) => {
  await using fleet = await start(1);
  const client = fleet.client(0);
  const users = await Promise.all(
    Array.from({ length: 50 }, (_, index) =>
      client.create({ subject: `user-${index}`, authenticatedAtMs: fleet.clock.wallMs() }),
    ),
  );

  let clicks = 0;
  for (let elapsedMs = 0; elapsedMs < 300_000; elapsedMs += 8_000) {
    const results = await Promise.all(users.map(({ token }) => client.validate(token, options)));
    clicks += results.filter(({ kind }) => kind === "valid").length;
    await fleet.clock.advance(8_000);
  }

  // Each user causes one cache miss and four touches. The target is at most a fifth of the clicks.
  expect({ clicks, reads: fleet.reads.length }).toEqual({ clicks: 1_900, reads: 250 });
  expect(client.status().counters.touchesReported).toBe(200);
});

const steps = fc.array(
  fc.record({
    action: fc.constantFrom("hit", "hit", "hit", "conditional", "passive", "set-idle", "check"),
    process: fc.nat(2),
    session: fc.nat(1),
    idleTimeoutMs: fc.constantFrom(40_000, 120_000, 600_000),
    waitMs: fc.constantFrom(0, 1, 999, 4_000, 9_999, 10_000, 25_000),
  }),
  { minLength: 40, maxLength: 60 },
);
type Step = (typeof steps extends fc.Arbitrary<infer Steps> ? Steps : never)[number];

/** Creates a session, and tracks the activity that its idle deadline must reflect. */
async function track(fleet: Fleet, subject: string | undefined) {
  const { clock } = fleet;
  const { token, session } = await fleet.client(0).create({
    ...(subject === undefined ? {} : { subject, authenticatedAtMs: clock.wallMs() }),
    idleTimeoutMs: 600_000,
  });
  const { sessionId } = session;
  let [activeAtMs, idleMs, wasUsed] = [clock.wallMs(), 600_000, false];
  function earliestDeadlineMs(): number {
    return activeAtMs + idleMs - Math.min(TOUCH_INTERVAL_MS, idleMs / 4);
  }

  async function check(): Promise<void> {
    await clock.advance(FLUSH_MS);
    const stored = await fleet.client(0).get(sessionId);
    const deadlineMs = stored.lastSeenAtMs + idleMs;
    expect(deadlineMs).toBeLessThanOrEqual(activeAtMs + idleMs);
    expect(deadlineMs).toBeGreaterThanOrEqual(earliestDeadlineMs());
    const wasTouched = fleet.reads.some((read) => read.sessionId === sessionId && read.touch);
    if (subject === undefined) expect(wasTouched).toBe(wasUsed);
  }

  async function run({ action, process, idleTimeoutMs }: Step): Promise<void> {
    const client = fleet.client(process);
    // Near its deadline the session may have expired, so only the final check applies.
    if (clock.wallMs() >= earliestDeadlineMs()) return;
    if (action === "check") {
      await check();
      return;
    }
    if (action === "set-idle") {
      await client.update(sessionId, { idleTimeoutMs });
      [activeAtMs, idleMs] = [clock.wallMs(), idleTimeoutMs];
      return;
    }
    const touch = action !== "passive";
    const conditions = action === "conditional" && subject !== undefined ? WITH_CONDITION : {};
    expect(
      await client.validate(token, { ...conditions, touch, allowAnonymous: true }),
    ).toMatchObject({ kind: "valid" });
    if (touch) [activeAtMs, wasUsed] = [clock.wallMs(), true];
  }
  return { run, check };
}

it("keeps each idle deadline within one touch interval before the last activity's, S-17", async () => {
  await fc.assert(
    fc.property(steps, async (traffic) => {
      await using fleet = await start(3);
      const sessions = [await track(fleet, "ada"), await track(fleet, undefined)];
      for (const step of traffic) {
        await sessions[step.session]?.run(step);
        await fleet.clock.advance(step.waitMs);
      }
      for (const session of sessions) await session.check();
    }),
    { numRuns: repetitions(40, 4), endOnFailure: true },
  );
}, 300_000);
