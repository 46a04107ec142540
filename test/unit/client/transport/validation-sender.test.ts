import { SessionAuthorityError } from "#client/base/errors.js";
import type { SessionClientOptions } from "#client/options/client-options.js";
import { describe, expect, it, onTestFinished, vi } from "vitest";

import {
  BatchingTransport,
  tokenInPartition,
  validReplyTo,
} from "../support/batching-transport.js";
import { createHarness } from "../support/client-harness.js";
import { authorityError } from "../support/fake-transport.js";
import { rev } from "../support/fixtures.js";

async function start(options: Partial<SessionClientOptions> = {}) {
  const transport = new BatchingTransport();
  const { client, clock } = await createHarness(options, transport);
  onTestFinished(() => client.close());
  let next = 0;
  /** Validates new tokens concurrently, without advancing the clock. */
  async function validateMany(count: number, partition = 0) {
    const results = Array.from({ length: count }, () =>
      client.validate(tokenInPartition(partition, next++)),
    );
    await clock.advanceAsync(0);
    return { results };
  }
  /** Resolves the first batch as valid, or fails it. */
  async function settle(error?: Error): Promise<void> {
    const [batch] = transport.batches;
    if (error === undefined) batch?.reply.resolve(batch.calls.map((call) => validReplyTo(call)));
    else batch?.reply.reject(error);
    await clock.advanceAsync(0);
  }
  return { client, clock, transport, validateMany, settle };
}

describe("concurrent misses on a custom transport with validateBatch", () => {
  it("are sent at once, in batches of at most 32 from one partition", async () => {
    const { transport, validateMany } = await start();
    await Promise.all([validateMany(40), validateMany(3, 1)]);
    await validateMany(1, 2);
    expect(transport.sizes).toEqual([32, 8, 3]);
    expect(transport.validations).toHaveLength(1);
  });

  it("are sent singly with `batching: false`", async () => {
    const { transport, validateMany } = await start({ batching: false });
    await validateMany(3);
    expect(transport.validations).toHaveLength(3);
  });

  it("are sent singly with minRevision", async () => {
    const { client, clock, transport } = await start();
    const results = [0, 1].map((index) =>
      client.validate(tokenInPartition(0, index), { minRevision: rev(0) }),
    );
    await clock.advanceAsync(0);
    expect(transport.validations).toHaveLength(results.length);
  });

  it("are sent singly if they accept any tenant", async () => {
    const { client, clock, transport } = await start({ tenantIds: "*" });
    const results = [0, 1].map((index) => client.validateAnyTenant(tokenInPartition(0, index)));
    await clock.advanceAsync(0);
    expect(transport.validations).toHaveLength(results.length);
  });

  it("share a queued request, even if its first caller aborts", async () => {
    const { client, transport, validateMany, settle } = await start();
    const aborter = new AbortController();
    const aborted = client.validate(tokenInPartition(0, 0), { signal: aborter.signal });
    aborter.abort();
    const { results } = await validateMany(2);
    expect(await aborted).toMatchObject({ reason: "cancelled" });
    expect(transport.sizes).toEqual([2]);
    await settle();
    expect(await Promise.all(results)).toMatchObject([{ kind: "valid" }, { kind: "valid" }]);
  });

  it("are answered in a service that has replaced the global Promise", async () => {
    const { validateMany, settle } = await start();
    vi.stubGlobal("Promise", class extends Promise<unknown> {});
    const pending = validateMany(2);
    vi.unstubAllGlobals();
    const { results } = await pending;
    await settle();
    expect(await Promise.all(results)).toMatchObject([{ kind: "valid" }, { kind: "valid" }]);
  });
});

describe("a batch that fails", () => {
  it.each(["unreachable", "internal", "overloaded", "unusable-reply"] as const)(
    "is retried as single calls, each within its own deadline: %s",
    async (reason) => {
      const { clock, transport, validateMany, settle } = await start();
      const { results } = await validateMany(2);
      await clock.advanceAsync(100);
      await settle(authorityError(reason));
      expect(transport.validations.map(({ options }) => options.deadlineMs)).toEqual([900, 900]);
      transport.lastValidation.reply.resolve(validReplyTo(transport.lastValidation.call));
      expect(await results[1]).toMatchObject({ kind: "valid", ageMs: 0 });
    },
  );

  it.each([
    ["the authority sheds load", authorityError("overloaded", 500), 0],
    ["its deadline is near", authorityError("timeout"), 995],
  ])("is not retried if %s", async (_, error, afterMs) => {
    const { clock, transport, validateMany, settle } = await start();
    const { results } = await validateMany(2);
    await clock.advanceAsync(afterMs);
    await settle(error);
    expect(transport.validations).toEqual([]);
    expect(await results[0]).toMatchObject({ kind: "unavailable", reason: error.reason });
  });

  it("in some items retries those that were not rate-limited", async () => {
    const { clock, transport, validateMany } = await start();
    const { results } = await validateMany(3);
    const storeError = new SessionAuthorityError({
      reason: "store-unavailable",
      applied: "no",
      message: "",
      retryable: true,
    });
    transport.batches[0]?.reply.resolve([
      authorityError("rate-limited", 500),
      storeError,
      authorityError("internal"),
    ]);
    await clock.advanceAsync(0);
    expect(transport.validations.map(({ call }) => call.token)).toEqual([
      tokenInPartition(0, 1),
      tokenInPartition(0, 2),
    ]);
    expect(await results[0]).toMatchObject({ reason: "rate-limited", retryAfterMs: 500 });
  });
});
