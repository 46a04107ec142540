import { SessionAuthorityError } from "#client/base/errors.ts";
import { type Ejection, RetryBudget, withRetries } from "#client/transport/retry.ts";
import { describe, expect, it } from "vitest";

import { ManualClock } from "../../../kit/time/manual-clock.ts";

function createContext(clock = new ManualClock()) {
  const randomness = { fraction: () => 1, requestId: () => "", secret: () => Buffer.alloc(32) };
  const ejector: Ejection = { recentOutcome: () => undefined, suspect: () => undefined };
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

function retryAfter(retryAfterMs: number): SessionAuthorityError {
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
    const context = createContext();
    const message = "no response within 2 ms";
    const errors = [
      unavailable(),
      new SessionAuthorityError({ reason: "timeout", applied: "unknown", message }),
    ];
    const failure = withRetries(context, 1_000, () =>
      Promise.reject(errors.shift() as Error),
    ).catch((error: unknown) => error);
    await context.clock.advanceAsync(20);
    await context.clock.advanceAsync(20);

    expect(await failure).toMatchObject({
      reason: "timeout",
      message: `${message}; this was attempt 2 within a deadline of 1000 ms`,
    });
  });

  it("waits for its channel to leave a failing instance, and is then retried without budget (P-118)", async () => {
    const search = { end: (): void => undefined };
    let hasMoved = false;
    const ejector: Ejection = {
      recentOutcome: () => (hasMoved ? "moved" : undefined),
      suspect: async () => {
        await new Promise<void>((resolve) => (search.end = resolve));
      },
    };
    const context = { ...createContext(), ejector };
    while (context.budget.spend());
    const call = withRetries(context, 1_000, async () =>
      hasMoved ? "served" : await Promise.reject(retryAfter(5_000)),
    );
    await new Promise(setImmediate);
    context.clock.advance(400);
    hasMoved = true;
    search.end();
    await new Promise(setImmediate);
    context.clock.advance(20);

    expect(await call).toBe("served");
  });

  it("reports the real reason within its deadline if the search finds no healthy instance", async () => {
    const ejector = {
      recentOutcome: () => undefined,
      suspect: () => new Promise<void>(() => undefined),
    };
    const context = { ...createContext(), ejector };
    while (context.budget.spend());
    const call = withRetries(context, 1_000, async () => await Promise.reject(retryAfter(100)));
    await new Promise(setImmediate);
    context.clock.advance(500);

    await expect(call).rejects.toMatchObject({ reason: "store-unavailable", applied: "no" });
  });

  it("waits for the authority's retry-after between attempts (P-86)", async () => {
    const context = createContext();
    const deadlines: number[] = [];
    const call = withRetries(context, 1_000, async (leftMs) => {
      deadlines.push(leftMs);
      return await Promise.reject(retryAfter(400));
    });
    const outcome = expect(call).rejects.toMatchObject({ retryAfterMs: 400 });
    await context.clock.advanceAsync(1_000);
    await outcome;

    expect(deadlines).toEqual([1_000, 600, 200]);
  });

  it("is not retried if the retry-after does not fit in the deadline", async () => {
    let attempts = 0;
    const call = withRetries(createContext(), 1_000, async () => {
      attempts += 1;
      return await Promise.reject(retryAfter(1_000));
    });

    await expect(call).rejects.toMatchObject({ retryAfterMs: 1_000 });
    expect(attempts).toBe(1);
  });

  it("is tried three times at most, within one deadline", async () => {
    const context = createContext();
    const deadlines: number[] = [];
    const call = withRetries(context, 1_000, async (leftMs) => {
      deadlines.push(leftMs);
      return await Promise.reject(unavailable());
    });
    const outcome = expect(call).rejects.toMatchObject({ reason: "unreachable" });
    await context.clock.advanceAsync(1_000);
    await outcome;

    expect(deadlines).toEqual([1_000, 980, 940]);
  });

  it("is not retried for anything but UNAVAILABLE", async () => {
    let attempts = 0;
    const refused = new SessionAuthorityError({
      reason: "timeout",
      applied: "unknown",
      message: "",
    });
    const call = withRetries(createContext(), 1_000, async () => {
      attempts += 1;
      return await Promise.reject(refused);
    });

    await expect(call).rejects.toBe(refused);
    expect(attempts).toBe(1);
  });

  it("has an unknown outcome if an earlier attempt had one (R5)", async () => {
    const context = createContext();
    const failures = [
      unavailable(),
      new SessionAuthorityError({
        reason: "store-unavailable",
        applied: "no",
        message: "the store is unreachable",
        retryAfterMs: 7,
      }),
    ];
    const call = withRetries(context, 1_000, async () => {
      return await Promise.reject(failures.shift() ?? unavailable());
    });
    const outcome = expect(call).rejects.toMatchObject({
      reason: "store-unavailable",
      applied: "unknown",
      message: "the store is unreachable",
      retryAfterMs: 7,
    });
    await context.clock.advanceAsync(1_000);
    await outcome;
  });

  it("is not retried after its deadline", async () => {
    const context = createContext();
    let attempts = 0;
    const call = withRetries(context, 10, async () => {
      attempts += 1;
      return await Promise.reject(unavailable());
    });

    await expect(call).rejects.toMatchObject({ reason: "unreachable" });
    expect(attempts).toBe(1);
  });

  it("is not retried once the budget is spent, until calls succeed", () => {
    const budget = new RetryBudget();
    const spent = Array.from({ length: 8 }, () => budget.spend());

    expect(spent.filter(Boolean).length).toBe(4);
    for (let calls = 0; calls < 100; calls += 1) budget.credit();
    expect(budget.spend()).toBe(true);
  });
});
