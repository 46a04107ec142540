import { SessionAuthorityError } from "#client/base/errors.js";
import type { SessionClientOptions } from "#client/options/client-options.js";
import { describe, expect, it, onTestFinished, vi } from "vitest";

import { BatchingTransport, tokenIn, yesTo } from "../support/batching-bench.js";
import { createBench } from "../support/client-bench.js";
import { failed } from "../support/fake-transport.js";
import { range, rev } from "../support/fixtures.js";

async function start(options: Partial<SessionClientOptions> = {}) {
  const transport = new BatchingTransport();
  const { client, clock } = await createBench(options, transport);
  onTestFinished(() => client.close());
  let next = 0;
  /** Validates new tokens at once, and lets no time pass. */
  async function ask(count: number, partition = 0) {
    const answers = Array.from({ length: count }, () =>
      client.validate(tokenIn(partition, next++)),
    );
    await clock.advanceAsync(0);
    return { answers };
  }
  /** Answers the first batch with yes, or fails it. */
  async function settle(error?: Error): Promise<void> {
    const [batch] = transport.batches;
    if (error === undefined) batch?.reply.resolve(batch.calls.map((call) => yesTo(call)));
    else batch?.reply.reject(error);
    // One turn for the reply, and one at whose end its lane is flushed.
    await clock.advanceAsync(0);
    await clock.advanceAsync(0);
  }
  return { client, clock, transport, ask, settle };
}

describe("concurrent misses (P-111)", () => {
  it("go at once where nothing of their partition is under way, 32 in a call at most", async () => {
    const { transport, ask } = await start();
    await Promise.all([ask(40), ask(3, 1)]);
    await ask(1, 2);
    expect(transport.sizes).toEqual([32, 8, 3]);
    expect(transport.validations).toHaveLength(1);
  });

  it("wait for 5 ms, for a full batch or for an answer, whichever comes first", async () => {
    const { clock, transport, ask, settle } = await start();
    await ask(2);
    await ask(1);
    await clock.advanceAsync(4);
    await ask(2);
    expect(transport.sizes).toEqual([2]);
    await clock.advanceAsync(1);
    await ask(32);
    await ask(4);
    expect(transport.sizes).toEqual([2, 3, 32]);
    await settle();
    expect(transport.sizes).toEqual([2, 3, 32, 4]);
    expect(transport.batches[1]?.options.deadlineMs).toBe(995);
  });

  it("wait for room beyond 256 for a quarter of their deadline, and hold up no other lane", async () => {
    const { clock, transport, ask } = await start();
    await ask(260);
    await ask(16, 1);
    await clock.advanceAsync(249);
    expect(transport.sizes.slice(8)).toEqual([16]);
    await clock.advanceAsync(1);
    expect(transport.sizes.slice(8)).toEqual([16, 4]);
  });

  it("go alone with `batching: false`", async () => {
    const { transport, ask } = await start({ batching: false });
    await ask(3);
    expect(transport.validations).toHaveLength(3);
  });

  it("go alone with a least revision", async () => {
    const { client, clock, transport } = await start();
    const answers = [0, 1].map((index) =>
      client.validate(tokenIn(0, index), { minRevision: rev(0) }),
    );
    await clock.advanceAsync(0);
    expect(transport.validations).toHaveLength(answers.length);
  });

  it("are joined while they wait, and lose nothing by a caller who gives up", async () => {
    const { client, transport, ask, settle } = await start();
    const aborter = new AbortController();
    const impatient = client.validate(tokenIn(0, 0), { signal: aborter.signal });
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

  it("are not sent once their deadline has passed", async () => {
    const { client, clock, transport } = await start();
    const answer = client.validate(tokenIn(0, 0));
    clock.advance(1_000);
    await clock.advanceAsync(0);
    expect(transport.validations).toEqual([]);
    expect(await answer).toMatchObject({ reason: "timeout" });
  });
});

describe("a question that waited (P-112)", () => {
  it("is as old as its batch", async () => {
    const { clock, ask, settle } = await start();
    await ask(1);
    const { answers } = await ask(2);
    await clock.advanceAsync(105);
    await settle();
    expect(await answers[0]).toMatchObject({ kind: "valid", ageMs: 100 });
  });

  it("takes no answer from before what was applied while it waited", async () => {
    const { client, clock, transport, ask, settle } = await start();
    await ask(1);
    await ask(2);
    transport.say({ kind: "batch", ranges: [range(0, 1)], events: [] });
    await clock.advanceAsync(5);
    await settle();
    expect(client.status().counters.discarded).toEqual({ behind: 2 });
  });
});

describe("a batch that fails (P-113)", () => {
  it.each(["unreachable", "internal", "overloaded", "unusable-reply"] as const)(
    "is asked again one by one, each within its own deadline: %s",
    async (reason) => {
      const { clock, transport, ask, settle } = await start();
      await ask(1);
      await ask(1);
      await clock.advanceAsync(3);
      const { answers } = await ask(1);
      await clock.advanceAsync(97);
      await settle(failed(reason));
      expect(transport.validations.map(({ options }) => options.deadlineMs)).toEqual([
        1_000, 900, 903,
      ]);
      transport.lastValidation.reply.resolve(yesTo(transport.lastValidation.call));
      expect(await answers[0]).toMatchObject({ kind: "valid", ageMs: 0 });
    },
  );

  it.each([
    ["the authority sheds load", failed("overloaded", 500), 0],
    ["its time is nearly over", failed("timeout"), 995],
  ])("is not asked again where %s", async (_, error, afterMs) => {
    const { clock, transport, ask, settle } = await start();
    const { answers } = await ask(2);
    await clock.advanceAsync(afterMs);
    await settle(error);
    expect(transport.validations).toEqual([]);
    expect(await answers[0]).toMatchObject({ kind: "unavailable", reason: error.reason });
  });

  it.each([
    [failed("not-implemented"), 60_000],
    [failed("caller-not-allowed"), 60_000],
    [failed("rate-limited", 500), 500],
  ])("is followed by single calls for a while: %s", async (error, pauseMs) => {
    const { clock, transport, ask, settle } = await start();
    await ask(2);
    await settle(error);
    await clock.advanceAsync(pauseMs - 1);
    await ask(3, 1);
    expect(transport.validations).toHaveLength(5);
    await clock.advanceAsync(1);
    await ask(4, 2);
    expect(transport.sizes).toEqual([2, 4]);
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
    transport.batches[0]?.reply.resolve([failed("rate-limited", 500), away, failed("internal")]);
    await clock.advanceAsync(0);
    expect(transport.validations.map(({ call }) => call.token)).toEqual([
      tokenIn(0, 1),
      tokenIn(0, 2),
    ]);
    expect(await answers[0]).toMatchObject({ reason: "rate-limited", retryAfterMs: 500 });
  });
});
