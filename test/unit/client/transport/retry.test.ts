import { SessionAuthorityError } from "#client/base/errors.js";
import { type Ejection, RetryBudget, withRetries } from "#client/transport/retry.js";
import { describe, expect, it } from "vitest";

import { ManualClock } from "../../../kit/time/manual-clock.js";

function surroundings(clock = new ManualClock()) {
  const randomness = { fraction: () => 1, requestId: () => "", secret: () => Buffer.alloc(32) };
  const ejector: Ejection = { hasJustMoved: false, isMixed: false, suspect: () => undefined };
  return { clock, randomness, budget: new RetryBudget(), ejector };
}

function unavailable(): SessionAuthorityError {
  return new SessionAuthorityError({
    reason: "unreachable",
    applied: "unknown",
    message: "unreachable",
    retryable: true,
  });
}

function pausing(retryAfterMs: number): SessionAuthorityError {
  const reason = "store-unavailable";
  return new SessionAuthorityError({
    reason,
    applied: "no",
    message: reason,
    retryable: true,
    retryAfterMs,
  });
}

describe("a call", () => {
  it("names its whole deadline if a retry times out", async () => {
    const given = surroundings();
    const message = "no response within 2 ms";
    const errors = [
      unavailable(),
      new SessionAuthorityError({ reason: "timeout", applied: "unknown", message }),
    ];
    const failure = withRetries(given, 1_000, () => Promise.reject(errors.shift() as Error)).catch(
      (error: unknown) => error,
    );
    await given.clock.advanceAsync(20);
    await given.clock.advanceAsync(20);

    expect(await failure).toMatchObject({
      reason: "timeout",
      message: `${message}; this was attempt 2 within a deadline of 1000 ms`,
    });
  });

  it("waits for its channel to leave a failing instance, and is then retried without budget (P-118)", async () => {
    const search = { end: (): void => undefined };
    const ejector = {
      hasJustMoved: false,
      isMixed: false,
      suspect: async () => {
        await new Promise<void>((resolve) => (search.end = resolve));
      },
    };
    const given = { ...surroundings(), ejector };
    while (given.budget.spend());
    const call = withRetries(given, 1_000, async () =>
      ejector.hasJustMoved ? "served" : await Promise.reject(pausing(5_000)),
    );
    await new Promise(setImmediate);
    given.clock.advance(400);
    ejector.hasJustMoved = true;
    search.end();
    await new Promise(setImmediate);
    given.clock.advance(20);

    expect(await call).toBe("served");
  });

  it("reports the real reason within its deadline if the search finds no healthy instance", async () => {
    const ejector = {
      hasJustMoved: false,
      isMixed: false,
      suspect: () => new Promise<void>(() => undefined),
    };
    const given = { ...surroundings(), ejector };
    while (given.budget.spend());
    const call = withRetries(given, 1_000, async () => await Promise.reject(pausing(100)));
    await new Promise(setImmediate);
    given.clock.advance(500);

    await expect(call).rejects.toMatchObject({ reason: "store-unavailable", applied: "no" });
  });

  it("keeps the pause that the authority asks for between its attempts (P-86)", async () => {
    const given = surroundings();
    const left: number[] = [];
    const call = withRetries(given, 1_000, async (leftMs) => {
      left.push(leftMs);
      return await Promise.reject(pausing(400));
    });
    const outcome = expect(call).rejects.toMatchObject({ retryAfterMs: 400 });
    await given.clock.advanceAsync(1_000);
    await outcome;

    expect(left).toEqual([1_000, 600, 200]);
  });

  it("is not tried again where the deadline does not leave that pause", async () => {
    let attempts = 0;
    const call = withRetries(surroundings(), 1_000, async () => {
      attempts += 1;
      return await Promise.reject(pausing(1_000));
    });

    await expect(call).rejects.toMatchObject({ retryAfterMs: 1_000 });
    expect(attempts).toBe(1);
  });

  it("is tried three times at most, within one deadline", async () => {
    const given = surroundings();
    const left: number[] = [];
    const call = withRetries(given, 1_000, async (leftMs) => {
      left.push(leftMs);
      return await Promise.reject(unavailable());
    });
    const outcome = expect(call).rejects.toMatchObject({ reason: "unreachable" });
    await given.clock.advanceAsync(1_000);
    await outcome;

    expect(left).toEqual([1_000, 980, 940]);
  });

  it("is not tried again for anything but UNAVAILABLE", async () => {
    let attempts = 0;
    const refused = new SessionAuthorityError({
      reason: "timeout",
      applied: "unknown",
      message: "",
    });
    const call = withRetries(surroundings(), 1_000, async () => {
      attempts += 1;
      return await Promise.reject(refused);
    });

    await expect(call).rejects.toBe(refused);
    expect(attempts).toBe(1);
  });

  it("may have changed something where an earlier attempt may have (R5)", async () => {
    const given = surroundings();
    const failures = [
      unavailable(),
      new SessionAuthorityError({
        reason: "store-unavailable",
        applied: "no",
        message: "the store is away",
        retryAfterMs: 7,
      }),
    ];
    const call = withRetries(given, 1_000, async () => {
      return await Promise.reject(failures.shift() ?? unavailable());
    });
    const outcome = expect(call).rejects.toMatchObject({
      reason: "store-unavailable",
      applied: "unknown",
      message: "the store is away",
      retryAfterMs: 7,
    });
    await given.clock.advanceAsync(1_000);
    await outcome;
  });

  it("is not tried again after its deadline", async () => {
    const given = surroundings();
    let attempts = 0;
    const call = withRetries(given, 10, async () => {
      attempts += 1;
      return await Promise.reject(unavailable());
    });

    await expect(call).rejects.toMatchObject({ reason: "unreachable" });
    expect(attempts).toBe(1);
  });

  it("is not tried again once the budget is spent, until calls succeed", () => {
    const budget = new RetryBudget();
    const spent = Array.from({ length: 8 }, () => budget.spend());

    expect(spent.filter(Boolean).length).toBe(4);
    for (let calls = 0; calls < 100; calls += 1) budget.credit();
    expect(budget.spend()).toBe(true);
  });
});
