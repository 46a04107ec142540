import { SessionAuthorityError } from "#client/base/errors.js";
import type { SessionClientOptions } from "#client/options/client-options.js";
import { describe, expect, it, onTestFinished, vi } from "vitest";

import { BatchingTransport, tokenInPartition, yesTo } from "../support/batching-transport.js";
import { createBench } from "../support/client-harness.js";
import { authorityError } from "../support/fake-transport.js";
import { rev } from "../support/fixtures.js";

async function start(options: Partial<SessionClientOptions> = {}) {
  const transport = new BatchingTransport();
  const { client, clock } = await createBench(options, transport);
  onTestFinished(() => client.close());
  let next = 0;
  /** Validates new tokens at once, and lets no time pass. */
  async function ask(count: number, partition = 0) {
    const answers = Array.from({ length: count }, () =>
      client.validate(tokenInPartition(partition, next++)),
    );
    await clock.advanceAsync(0);
    return { answers };
  }
  /** Answers the first batch with yes, or fails it. */
  async function settle(error?: Error): Promise<void> {
    const [batch] = transport.batches;
    if (error === undefined) batch?.reply.resolve(batch.calls.map((call) => yesTo(call)));
    else batch?.reply.reject(error);
    await clock.advanceAsync(0);
  }
  return { client, clock, transport, ask, settle };
}

describe("concurrent misses on a custom transport with validateBatch", () => {
  it("are sent at once, in batches of at most 32 from one partition", async () => {
    const { transport, ask } = await start();
    await Promise.all([ask(40), ask(3, 1)]);
    await ask(1, 2);
    expect(transport.sizes).toEqual([32, 8, 3]);
    expect(transport.validations).toHaveLength(1);
  });

  it("go alone with `batching: false`", async () => {
    const { transport, ask } = await start({ batching: false });
    await ask(3);
    expect(transport.validations).toHaveLength(3);
  });

  it("go alone with a least revision", async () => {
    const { client, clock, transport } = await start();
    const answers = [0, 1].map((index) =>
      client.validate(tokenInPartition(0, index), { minRevision: rev(0) }),
    );
    await clock.advanceAsync(0);
    expect(transport.validations).toHaveLength(answers.length);
  });

  it("are sent singly if they accept any tenant", async () => {
    const { client, clock, transport } = await start({ tenantIds: "*" });
    const answers = [0, 1].map((index) => client.validateAnyTenant(tokenInPartition(0, index)));
    await clock.advanceAsync(0);
    expect(transport.validations).toHaveLength(answers.length);
  });

  it("are joined while they wait, and lose nothing by a caller who gives up", async () => {
    const { client, transport, ask, settle } = await start();
    const aborter = new AbortController();
    const impatient = client.validate(tokenInPartition(0, 0), { signal: aborter.signal });
    aborter.abort();
    const { answers } = await ask(2);
    expect(await impatient).toMatchObject({ reason: "cancelled" });
    expect(transport.sizes).toEqual([2]);
    await settle();
    expect(await Promise.all(answers)).toMatchObject([{ kind: "valid" }, { kind: "valid" }]);
  });

  it("are answered in a service that has replaced the global Promise", async () => {
    const { ask, settle } = await start();
    vi.stubGlobal("Promise", class extends Promise<unknown> {});
    const asking = ask(2);
    vi.unstubAllGlobals();
    const { answers } = await asking;
    await settle();
    expect(await Promise.all(answers)).toMatchObject([{ kind: "valid" }, { kind: "valid" }]);
  });
});

describe("a batch that fails", () => {
  it.each(["unreachable", "internal", "overloaded", "unusable-reply"] as const)(
    "is asked again one by one, each within its own deadline: %s",
    async (reason) => {
      const { clock, transport, ask, settle } = await start();
      const { answers } = await ask(2);
      await clock.advanceAsync(100);
      await settle(authorityError(reason));
      expect(transport.validations.map(({ options }) => options.deadlineMs)).toEqual([900, 900]);
      transport.lastValidation.reply.resolve(yesTo(transport.lastValidation.call));
      expect(await answers[1]).toMatchObject({ kind: "valid", ageMs: 0 });
    },
  );

  it.each([
    ["the authority sheds load", authorityError("overloaded", 500), 0],
    ["its time is nearly over", authorityError("timeout"), 995],
  ])("is not asked again where %s", async (_, error, afterMs) => {
    const { clock, transport, ask, settle } = await start();
    const { answers } = await ask(2);
    await clock.advanceAsync(afterMs);
    await settle(error);
    expect(transport.validations).toEqual([]);
    expect(await answers[0]).toMatchObject({ kind: "unavailable", reason: error.reason });
  });

  it("in some items has those asked again that were not refused", async () => {
    const { clock, transport, ask } = await start();
    const { answers } = await ask(3);
    const away = new SessionAuthorityError({
      reason: "store-unavailable",
      applied: "no",
      message: "",
      retryable: true,
    });
    transport.batches[0]?.reply.resolve([
      authorityError("rate-limited", 500),
      away,
      authorityError("internal"),
    ]);
    await clock.advanceAsync(0);
    expect(transport.validations.map(({ call }) => call.token)).toEqual([
      tokenInPartition(0, 1),
      tokenInPartition(0, 2),
    ]);
    expect(await answers[0]).toMatchObject({ reason: "rate-limited", retryAfterMs: 500 });
  });
});
