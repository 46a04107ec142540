import { RETRY_AFTER_MAX_MS } from "#client/base/errors.ts";
import { describe, expect, it } from "vitest";

import { batch, createHarness, ended, validReply } from "../support/client-harness.ts";
import { fakeToken } from "../support/fake-token.ts";
import { authorityError } from "../support/fake-transport.ts";
import { L_MS } from "../support/fixtures.ts";

const OTHER = fakeToken(0).token;

describe("validate", () => {
  it("sends no request for a shed token until its retry-after has elapsed", async () => {
    await using harness = await createHarness();
    const { validations } = harness.transport;
    const refused = harness.validate();
    harness.transport.lastValidation.reply.reject(authorityError("overloaded", 400));
    expect(await refused).toEqual({ kind: "unavailable", reason: "overloaded", retryAfterMs: 400 });

    await harness.clock.advanceAsync(399);
    const storm = await Promise.all(Array.from({ length: 100 }, () => harness.validate()));

    expect(validations.length).toBe(1);
    expect(storm).toEqual(
      storm.map(() => ({ kind: "unavailable", reason: "overloaded", retryAfterMs: 1 })),
    );
    const other = harness.client.validate(OTHER);
    expect(validations.length).toBe(2);
    harness.transport.lastValidation.reply.reject(authorityError("rate-limited", 60_000));
    await other;
    await harness.clock.advanceAsync(1);
    const result = harness.validate();
    expect(validations.length).toBe(3);
    harness.transport.lastValidation.reply.resolve(validReply());
    expect((await result).kind).toBe("valid");
    await harness.clock.advanceAsync(RETRY_AFTER_MAX_MS - 1);
    const bounded = harness.client.validate(OTHER);
    expect(validations.length).toBe(4);
    harness.transport.lastValidation.reply.reject(authorityError("unreachable"));
    await bounded;
  });

  it("still serves known revocations and opted-in stale results during retry-after", async () => {
    await using harness = await createHarness();
    await harness.warm();
    harness.transport.syncAt = undefined;
    await harness.clock.advanceAsync(L_MS + 2_000);
    const opted = { maxStaleOnErrorMs: 30_000 };
    const first = harness.validate(opted);
    harness.transport.lastValidation.reply.reject(authorityError("rate-limited", 4_000));
    expect((await first).kind).toBe("stale");
    expect((await harness.validate(opted)).kind).toBe("stale");
    expect((await harness.validate()).kind).toBe("unavailable");

    harness.transport.emit(batch(0, 1, ended(1)));

    expect(await harness.validate()).toMatchObject({ kind: "invalid", outcome: "revoked" });
    expect(await harness.validate(opted)).toMatchObject({ kind: "invalid", outcome: "revoked" });
  });

  it("retries immediately if the failure has no retry-after or is not load shedding", async () => {
    await using harness = await createHarness();
    const unavailable = authorityError("store-unavailable", 100);
    for (const error of [authorityError("overloaded"), unavailable, unavailable]) {
      const before = harness.transport.validations.length;
      const result = harness.validate();
      expect(harness.transport.validations.length).toBe(before + 1);
      harness.transport.lastValidation.reply.reject(error);
      await result;
    }
  });
});
