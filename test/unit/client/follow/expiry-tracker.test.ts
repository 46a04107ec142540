import { ExpiryTracker } from "#client/follow/expiry-tracker.js";
import { describe, expect, it } from "vitest";

import { ManualClock } from "../../../kit/time/manual-clock.js";
import { createBench, yes } from "../support/client-harness.js";
import { authorityError } from "../support/fake-transport.js";
import { createCache, reply, session } from "../support/fixtures.js";

describe("expiry tracking", () => {
  it("tracks no session before the first listener or after the last", async () => {
    await using bench = await createBench();
    const answer = bench.ask();
    bench.transport.lastValidation.reply.resolve(yes({ validForMs: 1_000 }));
    await answer;
    expect(bench.client.status().awaitedEnds.sessions).toBe(0);

    const stops = [1, 2].map(() => bench.client.onEnded(() => undefined));
    for (const stop of stops) {
      expect(bench.client.status().awaitedEnds.sessions).toBe(1);
      stop();
    }
    await bench.clock.advanceAsync(2_000);

    expect(bench.client.status().awaitedEnds.sessions).toBe(0);
    expect(bench.transport.validations).toHaveLength(1);
  });

  it("reports an expiry if the record disappears when its recovery window ends", async () => {
    await using bench = await createBench();
    const events: unknown[] = [];
    const ended = {
      reason: "unspecified",
      atMs: 7,
      initiatingEntity: "unspecified",
      reasonUser: "",
    } as const;
    bench.client.onEnded((end) => events.push(end));
    const answer = bench.ask();
    for (const response of [
      yes({ validForMs: 1_000 }),
      yes({ outcome: "expired-idle", ended, recoverableForMs: 1_000 }),
      yes({ outcome: "not-found" }),
    ]) {
      expect(events).toEqual([]);
      bench.transport.lastValidation.reply.resolve(response);
      await answer;
      await bench.clock.advanceAsync(0);
      await bench.clock.advanceAsync(1_100);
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
