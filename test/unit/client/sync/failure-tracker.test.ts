import { SessionAuthorityError } from "#client/base/errors.ts";
import { FailureTracker } from "#client/sync/failure-tracker.ts";
import { describe, expect, it } from "vitest";

import { ManualClock } from "../../../kit/time/manual-clock.ts";
import { createColdClient } from "../support/client-harness.ts";
import { allPartitionsAt, authorityError, emptySync } from "../support/fake-transport.ts";

const FAILING =
  "cannot receive revocations from the authority; retrying. Cached sessions are " +
  "revalidated if no Sync succeeds within the staleness bound";

function createTracker() {
  const clock = new ManualClock();
  const lines: string[] = [];
  function log(message: string, { cause = "" }: { cause?: string } = {}): void {
    lines.push(`${message} ${cause}`.trim());
  }
  const report = new FailureTracker(clock, { info: log, warn: log });
  return { clock, report, lines };
}

function unconnected(connectionFailure: SessionAuthorityError["connectionFailure"]) {
  const message = "nothing listens";
  return new SessionAuthorityError({
    reason: "unreachable",
    applied: "no",
    message,
    connectionFailure,
  });
}

describe("the SDK's report of Sync and stream failures", () => {
  it("logs a cause once, however often Sync or the stream fails with it", () => {
    const { report, lines } = createTracker();
    for (let times = 0; times < 100; times += 1) {
      report.recordFailure("stream", unconnected("connection-refused"));
      report.recordFailure("sync", unconnected("connection-refused"));
    }
    report.recordSuccess("sync");
    expect(lines).toEqual([`${FAILING} connection-refused`]);

    report.recordSuccess("stream");
    report.recordSuccess("stream");
    expect(lines.slice(1)).toEqual(["receiving revocations from the authority again"]);
  });

  it("explains a wait by the latest Sync, and never with the peer's message", () => {
    const { report } = createTracker();
    report.recordFailure("stream", authorityError("too-many-watchers"));
    expect(report.describe()).toBe("no Sync request has finished");

    report.recordFailure("sync", authorityError("caller-unknown"));
    expect(report.describe()).toBe("caller-unknown");

    report.recordSuccess("sync");
    expect(report.describe()).toMatch(/^the authority responds, .* Redis$/);
  });

  it("logs a draining instance only if retries find no other", () => {
    const { clock, report, lines } = createTracker();
    report.recordFailure("stream", authorityError("draining"));
    report.recordSuccess("sync");
    report.recordSuccess("stream");
    expect(lines).toEqual([]);

    report.recordFailure("stream", authorityError("draining"));
    clock.advance(1_000);
    report.recordFailure("stream", authorityError("draining"));
    expect(lines).toEqual([`${FAILING} draining`]);
  });

  it("logs each new cause, and prefers the cause of Sync if the stream fails too", () => {
    const { report, lines } = createTracker();
    report.recordFailure("sync", authorityError("store-unavailable"));
    report.recordFailure("stream", authorityError("too-many-watchers"));
    report.recordFailure("sync", authorityError("overloaded"));
    report.recordSuccess("sync");

    expect(lines).toEqual([
      `${FAILING} store-unavailable`,
      `${FAILING} overloaded`,
      expect.stringMatching(/^the authority refused the revocation stream.* too-many-watchers$/),
    ]);
  });

  it("logs at most five changes a minute, and the current state afterwards", () => {
    const { clock, report, lines } = createTracker();
    for (let seconds = 0; seconds < 59; seconds += 1) {
      report.recordFailure("sync", authorityError(seconds % 2 === 0 ? "timeout" : "overloaded"));
      clock.advance(1_000);
    }
    report.recordSuccess("sync");
    expect(lines).toHaveLength(5);

    clock.advance(60_000);
    report.recordSuccess("sync");
    expect(lines.slice(5)).toEqual(["receiving revocations from the authority again"]);
  });

  it("treats a failure as persistent after three consecutive Syncs have failed with it", () => {
    const { report } = createTracker();
    const unknown = authorityError("caller-unknown");
    report.recordFailure("stream", unknown);
    report.recordFailure("sync", unknown);
    report.recordFailure("sync", unknown);
    report.recordFailure("sync", authorityError("unreachable"));
    report.recordFailure("sync", unknown);
    report.recordFailure("sync", unknown);
    expect(report.persistent).toBeUndefined();

    report.recordFailure("sync", unknown);
    expect(report.persistent).toBe(unknown);
    report.recordSuccess("sync");
    expect(report.persistent).toBeUndefined();
  });
});

describe("a client that waits until it is ready", () => {
  function createWaiting() {
    const { client, transport, clock } = createColdClient();
    return {
      client,
      refuse: async (times: number): Promise<void> => {
        for (let refused = 0; refused < times; refused += 1) {
          await clock.advanceAsync(1_000);
          transport.lastSync.reply.reject(authorityError("caller-unknown"));
          await clock.advanceAsync(0);
        }
      },
      accept: async (): Promise<void> => {
        await clock.advanceAsync(1_000);
        transport.lastSync.reply.resolve(emptySync(allPartitionsAt(0)));
        await clock.advanceAsync(0);
      },
    };
  }

  it("keeps waiting after two rejected Syncs, and becomes ready when the next succeeds", async () => {
    const { client, refuse, accept } = createWaiting();
    const ready = client.ready();
    await refuse(2);
    await accept();
    await ready;

    expect(client.status()).toMatchObject({
      state: "fresh",
      lastFailure: { call: "sync", cause: "caller-unknown", ageMs: 1_000 },
    });
  });

  it("gets an error after three rejected Syncs, and can wait again once the cause is fixed", async () => {
    const { client, refuse, accept } = createWaiting();
    const failed = client.ready().catch((error: unknown) => error);
    await refuse(3);
    expect(await failed).toMatchObject({ reason: "caller-unknown", applied: "no" });

    const ready = client.ready();
    await accept();
    await expect(ready).resolves.toBeUndefined();
  });
});
