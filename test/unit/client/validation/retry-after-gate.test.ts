import { RETRY_AFTER_MAX_MS } from "#client/base/errors.js";
import { describe, expect, it } from "vitest";

import { batch, createBench, ended, yes } from "../support/client-harness.js";
import { fakeToken } from "../support/fake-token.js";
import { authorityError } from "../support/fake-transport.js";
import { L_MS } from "../support/fixtures.js";

const OTHER = fakeToken(0).token;

describe("validate", () => {
  it("sends no request for a shed token until its retry-after has elapsed", async () => {
    await using bench = await createBench();
    const { validations } = bench.transport;
    const refused = bench.ask();
    bench.transport.lastValidation.reply.reject(authorityError("overloaded", 400));
    expect(await refused).toEqual({ kind: "unavailable", reason: "overloaded", retryAfterMs: 400 });

    await bench.clock.advanceAsync(399);
    const storm = await Promise.all(Array.from({ length: 100 }, () => bench.ask()));

    expect(validations.length).toBe(1);
    expect(storm).toEqual(
      storm.map(() => ({ kind: "unavailable", reason: "overloaded", retryAfterMs: 1 })),
    );
    const other = bench.client.validate(OTHER);
    expect(validations.length).toBe(2);
    bench.transport.lastValidation.reply.reject(authorityError("rate-limited", 60_000));
    await other;
    await bench.clock.advanceAsync(1);
    const answer = bench.ask();
    expect(validations.length).toBe(3);
    bench.transport.lastValidation.reply.resolve(yes());
    expect((await answer).kind).toBe("valid");
    await bench.clock.advanceAsync(RETRY_AFTER_MAX_MS - 1);
    const bounded = bench.client.validate(OTHER);
    expect(validations.length).toBe(4);
    bench.transport.lastValidation.reply.reject(authorityError("unreachable"));
    await bounded;
  });

  it("still serves known revocations and opted-in stale results during retry-after", async () => {
    await using bench = await createBench();
    await bench.warm();
    bench.transport.syncAt = undefined;
    await bench.clock.advanceAsync(L_MS + 2_000);
    const opted = { maxStaleOnErrorMs: 30_000 };
    const first = bench.ask(opted);
    bench.transport.lastValidation.reply.reject(authorityError("rate-limited", 4_000));
    expect((await first).kind).toBe("stale");
    expect((await bench.ask(opted)).kind).toBe("stale");
    expect((await bench.ask()).kind).toBe("unavailable");

    bench.transport.emit(batch(0, 1, ended(1)));

    expect(await bench.ask()).toMatchObject({ kind: "invalid", outcome: "revoked" });
    expect(await bench.ask(opted)).toMatchObject({ kind: "invalid", outcome: "revoked" });
  });

  it("retries immediately if the failure has no retry-after or is not load shedding", async () => {
    await using bench = await createBench();
    const unavailable = authorityError("store-unavailable", 100);
    for (const error of [authorityError("overloaded"), unavailable, unavailable]) {
      const before = bench.transport.validations.length;
      const answer = bench.ask();
      expect(bench.transport.validations.length).toBe(before + 1);
      bench.transport.lastValidation.reply.reject(error);
      await answer;
    }
  });
});
