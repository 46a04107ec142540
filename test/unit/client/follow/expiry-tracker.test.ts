import { ExpiryTracker } from "#client/follow/expiry-tracker.ts";
import { describe, expect, it } from "vitest";

import { ManualClock } from "../../../kit/time/manual-clock.ts";
import { createHarness, validReply } from "../support/client-harness.ts";
import { authorityError } from "../support/fake-transport.ts";
import { createCache, reply, session } from "../support/fixtures.ts";

describe("expiry tracking", () => {
  it("tracks no session before the first listener or after the last", async () => {
    await using harness = await createHarness();
    const validation = harness.validate();
    harness.transport.lastValidation.reply.resolve(validReply({ validForMs: 1_000 }));
    await validation;
    expect(harness.client.status().awaitedEnds.sessions).toBe(0);

    const stops = [1, 2].map(() => harness.client.onEnded(() => undefined));
    for (const stop of stops) {
      expect(harness.client.status().awaitedEnds.sessions).toBe(1);
      stop();
    }
    await harness.clock.advanceAsync(2_000);

    expect(harness.client.status().awaitedEnds.sessions).toBe(0);
    expect(harness.transport.validations).toHaveLength(1);
  });

  it("reports an expiry if the record disappears when its recovery window ends", async () => {
    await using harness = await createHarness();
    const events: unknown[] = [];
    const ended = {
      reason: "unspecified",
      atMs: 7,
      initiatingEntity: "unspecified",
      reasonUser: "",
    } as const;
    harness.client.onEnded((end) => events.push(end));
    const validation = harness.validate();
    for (const response of [
      validReply({ validForMs: 1_000 }),
      validReply({ outcome: "expired-idle", ended, recoverableForMs: 1_000 }),
      validReply({ outcome: "not-found" }),
    ]) {
      expect(events).toEqual([]);
      harness.transport.lastValidation.reply.resolve(response);
      await validation;
      await harness.clock.advanceAsync(0);
      await harness.clock.advanceAsync(1_100);
    }

    expect(events).toMatchObject([{ cause: "expired-idle", ended }]);
  });

  it("tracks a limited number of sessions, checks 16 at a time, and honours retry-after", async () => {
    const clock = new ManualClock();
    const cache = createCache();
    let requests = 0;
    const ends = new ExpiryTracker({
      clock,
      cache,
      sessionsMax: 20,
      peek: () => {
        requests += 1;
        return Promise.reject(authorityError("overloaded", 1_000));
      },
      notify: () => undefined,
    });
    ends.start();
    const now = { monotonicMs: clock.monotonicMs(), wallMs: clock.wallMs() };
    for (let index = 0; index < 25; index += 1) {
      const sessionId = String(index).padStart(24, "0");
      ends.onResponse(
        cache.beginValidation(sessionId, now),
        reply({ session: session({ sessionId }), validForMs: 100 }),
      );
    }

    await clock.advanceAsync(1_000);
    expect(requests).toBe(16);
    await clock.advanceAsync(2_000);
    expect(requests).toBe(20);
    expect(ends.counts).toEqual({ sessions: 20, dropped: 5 });
  });
});
