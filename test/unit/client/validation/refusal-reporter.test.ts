import { RefusalReporter } from "#client/validation/refusal-reporter.ts";
import { createValidationCounters } from "#client/validation/validation-counters.ts";
import { describe, expect, it } from "vitest";

import { ManualClock } from "../../../kit/time/manual-clock.ts";
import { authorityError, FakeTransport } from "../support/fake-transport.ts";

const FLUSH_MS = 5_000;

function createReporter() {
  const clock = new ManualClock();
  const transport = new FakeTransport();
  const counters = createValidationCounters();
  const reporter = new RefusalReporter({
    transport,
    clock,
    counters,
    tenantId: "acme",
    flushIntervalMs: FLUSH_MS,
    deadlineMs: 1_000,
  });
  return { clock, transport, counters, reporter };
}

describe("local refusals", () => {
  it("are reported as one item per session, with a count and all fields that differed", async () => {
    const { clock, transport, counters, reporter } = createReporter();
    for (let seen = 0; seen < 5; seen += 1) reporter.recordMismatch("a", ["ip_address"]);
    reporter.recordMismatch("a", ["device_id"]);
    reporter.recordMismatch("b", ["ip_address"]);
    expect(transport.reports).toEqual([]);
    await clock.advanceAsync(FLUSH_MS);

    const outcome = "binding-mismatch";
    expect(transport.reports).toEqual([
      {
        tenantId: "acme",
        refusals: [
          { sessionId: "a", outcome, count: 6, bindingFields: ["ip_address", "device_id"] },
          { sessionId: "b", outcome, count: 1, bindingFields: ["ip_address"] },
        ],
        omitted: 0,
        counts: new Map(),
      },
    ]);
    expect(counters).toMatchObject({ refusalsReported: 7, refusalsDropped: 0 });
    expect(clock.timerCount).toBe(0);
  });

  it("beyond 64 sessions are reported only as a count", async () => {
    const { clock, transport, reporter } = createReporter();
    for (let session = 0; session < 1_000; session += 1) {
      reporter.recordMismatch(`session-${session}`, ["ip_address"]);
    }
    await clock.advanceAsync(FLUSH_MS);

    expect(transport.reports).toMatchObject([{ omitted: 936 }]);
    expect(transport.reports[0]?.refusals).toHaveLength(64);
  });

  it("are retried in the next report after a failure", async () => {
    const { clock, transport, reporter } = createReporter();
    transport.reportOutcome = authorityError("overloaded", 60_000);
    reporter.recordMismatch("a", ["ip_address"]);
    await clock.advanceAsync(FLUSH_MS);
    transport.reportOutcome = authorityError("unreachable");
    await clock.advanceAsync(FLUSH_MS);
    transport.reportOutcome = undefined;
    reporter.recordMismatch("a", ["ip_address"]);
    await clock.advanceAsync(FLUSH_MS);

    expect(transport.reports.map(({ refusals }) => refusals[0]?.count)).toEqual([1, 1, 2]);
  });

  it.each(["not-implemented", "caller-not-allowed"] as const)(
    "are dropped after %s, and reporting pauses for ten minutes",
    async (reason) => {
      const { clock, transport, counters, reporter } = createReporter();
      transport.reportOutcome = authorityError(reason);
      reporter.recordMismatch("a", ["ip_address"]);
      await clock.advanceAsync(FLUSH_MS);
      transport.reportOutcome = undefined;
      reporter.recordMismatch("b", ["ip_address"]);
      await clock.advanceAsync(10 * 60_000 - 1);
      expect(transport.reports).toHaveLength(1);
      await clock.advanceAsync(1);

      expect(transport.reports).toMatchObject([{}, { refusals: [{ sessionId: "b" }] }]);
      expect(counters).toMatchObject({ refusalsReported: 1, refusalsDropped: 1 });
    },
  );

  it("are flushed on close, and not reported afterwards", async () => {
    const { clock, transport, reporter } = createReporter();
    reporter.recordMismatch("a", ["ip_address"]);
    await reporter.close();
    reporter.recordMismatch("b", ["ip_address"]);
    await clock.advanceAsync(FLUSH_MS);

    expect(transport.reports).toHaveLength(1);
    expect(clock.timerCount).toBe(0);
  });

  it("that are routine are counted by outcome, and retried with the others", async () => {
    const { clock, transport, counters, reporter } = createReporter();
    for (const outcome of ["revoked", "not-found", "revoked"] as const) {
      reporter.recordRoutine(outcome);
    }
    transport.reportOutcome = authorityError("unreachable");
    await clock.advanceAsync(FLUSH_MS);
    transport.reportOutcome = undefined;
    reporter.recordRoutine("insufficient-aal");
    await clock.advanceAsync(FLUSH_MS);

    const counts = new Map([
      ["revoked", 2],
      ["not-found", 1],
      ["insufficient-aal", 1],
    ]);
    expect(transport.reports[1]).toEqual({ tenantId: "acme", refusals: [], omitted: 0, counts });
    expect(counters).toMatchObject({ refusalsReported: 4, refusalsDropped: 0 });
  });

  it("are counted as dropped if the authority is unreachable on close", async () => {
    const { transport, counters, reporter } = createReporter();
    transport.reportOutcome = authorityError("unreachable");
    for (let seen = 0; seen < 3; seen += 1) reporter.recordMismatch("a", ["ip_address"]);
    reporter.recordRoutine("rotated");

    await reporter.close();

    expect(counters).toMatchObject({ refusalsReported: 0, refusalsDropped: 4 });
  });

  it("in flight on close are awaited, and resent if that call fails", async () => {
    const { clock, transport, counters, reporter } = createReporter();
    const rejecters: ((error: Error) => void)[] = [];
    const reportRefusals = transport.reportRefusals.bind(transport);
    transport.reportRefusals = async () => {
      transport.reportRefusals = reportRefusals;
      await new Promise((_resolve, reject) => rejecters.push(reject));
    };
    reporter.recordMismatch("a", ["ip_address"]);
    await clock.advanceAsync(FLUSH_MS);

    const closing = reporter.close();
    rejecters[0]?.(authorityError("unreachable"));
    await closing;

    expect(transport.reports).toMatchObject([{ refusals: [{ sessionId: "a", count: 1 }] }]);
    expect(counters).toMatchObject({ refusalsReported: 1, refusalsDropped: 0 });
  });
});
