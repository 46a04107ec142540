import type { SessionClientOptions } from "#client/options/client-options.ts";
import { status } from "@grpc/grpc-js";
import { describe, expect, it, onTestFinished, vi } from "vitest";

import { allPartitionsAt, emptySync } from "../support/fake-transport.ts";
import { range } from "../support/fixtures.ts";
import { tokenInPartition, validReplyTo } from "../support/partition-tokens.ts";
import { createStreamHarness, failureOf, resultOf } from "../support/stream-harness.ts";

const VALID = { kind: "valid" };

async function start(options: Partial<SessionClientOptions> = {}) {
  const harness = await createStreamHarness(options);
  const { client, clock, channel } = harness;
  onTestFinished(() => client.close());
  let next = 0;
  /** Advances the clock, and then lets the client write. */
  async function advance(ms = 0): Promise<void> {
    await clock.advanceAsync(ms);
    await clock.advanceAsync(0);
  }
  /** Validates new tokens in one turn. By default, they are spread over the partitions. */
  async function validateMany(count: number, partition?: number) {
    const tokens = Array.from({ length: count }, () =>
      tokenInPartition(partition ?? next % 16, next++),
    );
    const results = tokens.map((token) => client.validate(token));
    await advance();
    return { tokens, results: Promise.all(results) };
  }
  /** Responds to the last message of the last stream. */
  async function respond(credit = 256): Promise<void> {
    const items = channel.last.messages.at(-1)?.map((item) => resultOf(item));
    channel.last.respond({ items: items ?? [], credit });
    await advance();
  }
  /** Opens a stream that has this credit and no outstanding items. */
  async function open(credit = 256): Promise<void> {
    await validateMany(1);
    await respond(credit);
  }
  return { ...harness, advance, validateMany, respond, open };
}

describe("streamed validations (P-111)", () => {
  it("share one message per turn, with increasing ids and the remaining deadline", async () => {
    const { channel, validateMany } = await start();
    await validateMany(3);
    await validateMany(2);
    expect(channel.last.messages.map((items) => items.map(({ id }) => id))).toEqual([
      [1, 2, 3],
      [4, 5],
    ]);
    expect(channel.last.items[0]?.timeoutMs).toBe(1_000);
  });

  it("get their own results when these arrive in another order", async () => {
    const { channel, validateMany } = await start();
    const { tokens, results } = await validateMany(5);
    channel.last.respond({ items: channel.last.items.map((item) => resultOf(item)).reverse() });
    expect(await results).toMatchObject(
      tokens.map((token) => ({ session: { sessionId: token.slice(4, 28) } })),
    );
  });

  it("stay within the initial credit and within the latest one", async () => {
    const { channel, validateMany, respond } = await start();
    await validateMany(100);
    await respond(4);
    await respond(40);
    expect(channel.last.messages.map(({ length }) => length)).toEqual([16, 4, 38]);
  });

  it.each([
    ["an unknown id", 7],
    ["an id that already has its result", 1],
  ])("are sent again on a new stream after %s", async (_, id) => {
    const { channel, validateMany, respond, open, advance } = await start();
    await open();
    const { results } = await validateMany(1);
    const items = channel.last.items.slice(1).map((item) => resultOf(item));
    channel.last.respond({ items: [...items.map((item) => ({ ...item, id })), ...items] });
    await advance(20);
    expect(channel.calls.map(({ state }) => state)).toEqual(["cancelled", "open"]);
    await respond();
    expect(await results).toMatchObject([{ kind: "valid", ageMs: 10 }]);
  });

  it("fail alone if their result is missing or malformed", async () => {
    const { channel, validateMany } = await start();
    const { results } = await validateMany(3, 0);
    const items = channel.last.items.map((item, at) =>
      at === 0 ? { id: item.id, result: undefined } : resultOf(item, 0, at === 1 ? 0 : 1),
    );
    channel.last.respond({ items });
    const unusable = { kind: "unavailable", reason: "unusable-reply" };
    expect(await results).toMatchObject([unusable, unusable, VALID]);
  });

  it("fail when the client closes, whether queued, outstanding or waiting for a retry", async () => {
    const { client, clock, channel, validateMany, open } = await start();
    await open();
    const retried = await validateMany(1);
    channel.last.fail(status.UNAVAILABLE);
    const others = await validateMany(20);
    await client.close();
    const results = [...(await retried.results), ...(await others.results)];
    expect(results).toMatchObject(results.map(() => ({ reason: "closed" })));
    expect([channel.last.state, clock.timerCount]).toEqual(["cancelled", 0]);
  });
});

describe("the send time of a validation (P-112)", () => {
  it("is when it is written, so a queued one rejects a response older than an event", async () => {
    const { client, transport, validateMany, respond, open } = await start();
    await open(1);
    await validateMany(1, 1);
    await validateMany(1, 0);
    transport.emit({ kind: "batch", ranges: [range(0, 1)], events: [] });
    await respond(1);
    await respond(1);
    expect(client.status().counters.discarded).toEqual({ behind: 1 });
  });

  it("excludes the time in the queue and includes the time on the stream", async () => {
    const { channel, validateMany, respond, open, advance } = await start();
    await open(1);
    await validateMany(1);
    const { results } = await validateMany(1);
    await advance(50);
    await respond(1);
    expect(channel.last.items.at(-1)?.timeoutMs).toBe(950);
    await advance(30);
    await respond(1);
    expect(await results).toMatchObject([{ kind: "valid", ageMs: 30 }]);
  });

  it("is kept for a response after the deadline, which fills the cache", async () => {
    const { client, validateMany, respond, advance } = await start();
    const { tokens, results } = await validateMany(1);
    await advance(1_200);
    expect(await results).toMatchObject([{ reason: "timeout" }]);
    await respond();
    expect(await client.validate(tokens[0])).toMatchObject({ kind: "valid", source: "cache" });
  });

  it("starts the lease of a response that arrives after the deadline", async () => {
    const { client, transport, validateMany, respond, advance } = await start();
    transport.syncAt = undefined;
    await advance(100);
    const { tokens } = await validateMany(1, 0);
    await advance(1_200);
    await respond();
    expect(await client.validate(tokens[0])).toMatchObject({ source: "cache", ageMs: 1_200 });
  });
});

describe("a failed validation (P-113)", () => {
  it("is retried as a unary call after UNAVAILABLE, and not after another status", async () => {
    const { channel, transport, validateMany, advance } = await start();
    const { tokens, results } = await validateMany(2, 0);
    const codes = [status.UNAVAILABLE, status.PERMISSION_DENIED];
    channel.last.respond({
      items: channel.last.items.map((item, at) => failureOf(item, codes[at] ?? 0)),
    });
    await advance(10);
    expect(transport.validations.map(({ call }) => call.token)).toEqual([tokens[0]]);
    transport.lastValidation.reply.resolve(validReplyTo(transport.lastValidation.call));
    expect(await results).toMatchObject([
      { kind: "valid", ageMs: 0 },
      { reason: "caller-not-allowed" },
    ]);
  });

  it("is sent on a new stream, at no cost, if the channel has been replaced", async () => {
    const { channel, budget, validateMany, respond, advance } = await start();
    const spend = vi.spyOn(budget, "spend");
    const { results } = await validateMany(1);
    channel.replace();
    channel.last.respond({
      items: channel.last.items.map((item) => failureOf(item, status.UNAVAILABLE)),
    });
    await advance();
    await respond();
    expect(await results).toMatchObject([VALID]);
    expect(spend).not.toHaveBeenCalled();
  });

  it.each([status.UNAVAILABLE, status.CANCELLED, status.INTERNAL, status.UNAUTHENTICATED])(
    "is sent again when its stream ends with status %i, which costs the budget once",
    async (code) => {
      const { channel, budget, validateMany, respond, open, advance } = await start();
      const spend = vi.spyOn(budget, "spend");
      await open();
      const { results } = await validateMany(12);
      channel.last.fail(code);
      await advance(10);
      await respond();
      expect(await results).toMatchObject(Array(12).fill({ kind: "valid", ageMs: 0 }));
      expect(spend).toHaveBeenCalledOnce();
    },
  );

  it("fails with the queued ones after three streams that could not connect", async () => {
    const { channel, validateMany, advance } = await start();
    const { results } = await validateMany(40);
    for (let attempt = 0; attempt < 3; attempt += 1) {
      channel.last.peer = "target";
      channel.last.fail(status.UNAVAILABLE);
      await advance(50);
    }
    expect(await results).toMatchObject(Array(40).fill({ reason: "unreachable" }));
    expect(channel.calls).toHaveLength(3);
  });

  it("is not retried if the retry budget is spent", async () => {
    const { channel, budget, validateMany, open } = await start();
    await open();
    while (budget.spend());
    const { results } = await validateMany(1);
    channel.last.fail(status.UNAVAILABLE);
    expect(await results).toMatchObject([{ reason: "unreachable" }]);
  });
});

describe("the queue (P-114)", () => {
  it.each([
    ["oldest", 100, 0],
    ["newest", 101, 2],
  ])("sends the %s request first after %i ms of a 1 s deadline", async (_, waitMs, index) => {
    const { channel, validateMany, respond, open, advance } = await start();
    await open(1);
    await validateMany(1, 0);
    const { tokens } = await validateMany(3, 0);
    await advance(waitMs);
    await respond(1);
    expect(channel.last.items.at(-1)?.request?.token).toBe(tokens[index]);
  });

  it("drops an expired request instead of sending it", async () => {
    const { client, clock, channel, advance } = await start();
    const result = client.validate(tokenInPartition(0, 0));
    // The event loop is blocked past the deadline, and the timer has not fired yet.
    vi.spyOn(clock, "monotonicMs").mockReturnValue(clock.monotonicMs() + 1_000);
    await advance();
    expect(await result).toMatchObject({ reason: "timeout" });
    expect(channel.last.items).toEqual([]);
  });

  it("serves a queued request from the cache if the lease was renewed meanwhile", async () => {
    const { client, transport, channel, validateMany, respond, advance } = await start();
    const cached = await validateMany(2);
    await respond(1);
    transport.syncAt = undefined;
    await advance(3_100);
    const uncached = await validateMany(1);
    const queued = Promise.all(cached.tokens.map((token) => client.validate(token)));
    await advance();
    expect(client.status()).toMatchObject({ state: "jeopardy", inFlight: 3 });

    transport.lastSync.reply.resolve(emptySync(allPartitionsAt(0)));
    await advance();
    await respond();
    expect(await queued).toMatchObject(Array(2).fill({ kind: "valid", source: "cache" }));
    const written = channel.calls.flatMap(({ items }) => items.map((item) => item.request?.token));
    expect(written.toSorted()).toEqual([...cached.tokens, ...uncached.tokens].toSorted());
  });

  it("leaves credit for other partitions while several are frozen", async () => {
    const { channel, validateMany, respond, open } = await start();
    await open();
    for (const frozen of [1, 2, 3]) await validateMany(300, frozen);
    const { results } = await validateMany(10, 4);
    await respond();
    expect(await results).toMatchObject(Array(10).fill(VALID));
    expect(channel.calls).toHaveLength(1);
  });

  it("keeps its goodput at three times the authority's capacity", async () => {
    const { client, validateMany, respond, open, advance } = await start();
    await open(4);
    const rounds = 150;
    const batches = [];
    for (let round = 0; round < rounds; round += 1) {
      batches.push((await validateMany(12)).results);
      await advance(50);
      await respond(4);
    }
    await client.close();
    const served = (await Promise.all(batches)).flat().filter(({ kind }) => kind === "valid");
    expect(served).toHaveLength(4 * rounds);
  });
});

describe("a stream is replaced (P-115)", () => {
  it("when the authority retires it, and still delivers its results", async () => {
    const { channel, validateMany } = await start();
    const { results } = await validateMany(1);
    const first = channel.last;
    first.respond({ retiring: true });
    await validateMany(1);
    expect(channel.calls.map(({ state }) => state)).toEqual(["half-closed", "open"]);
    first.respond({ items: first.items.map((item) => resultOf(item)) });
    expect(await results).toMatchObject([VALID]);
  });

  it("when its channel is replaced", async () => {
    const { channel, validateMany, open } = await start();
    await open();
    channel.replace();
    await validateMany(1);
    expect(channel.calls.map(({ state }) => state)).toEqual(["half-closed", "open"]);
  });

  it("when it is idle, and cancelled if the authority does not end it", async () => {
    const { channel, open, advance } = await start();
    await open();
    await advance(4_000);
    expect(channel.last.state).toBe("half-closed");
    await advance(2_000);
    expect(channel.last.state).toBe("cancelled");
  });

  it("at its maximum age", async () => {
    const { channel, open, advance } = await start();
    let seconds = 0;
    for (; channel.calls.length < 2 && seconds < 60; seconds += 1) {
      await open();
      await advance(1_000);
    }
    expect(seconds).toBe(7);
  });

  it("well before it has sent 1 MB, in messages that any authority accepts", async () => {
    const tenantIds = Array.from({ length: 64 }, (_, index) => String(index).padEnd(128, "t"));
    const { client, channel, advance } = await start({ tenantIds });
    channel.onCall = (call) => setImmediate(call.respond.bind(call));
    const results = Array.from({ length: 80 }, (_, at) =>
      client.validateAnyTenant(tokenInPartition(0, at)),
    );
    for (let turn = 0; turn < 12; turn += 1) await advance();
    expect(channel.calls.flatMap(({ items }) => items)).toHaveLength(results.length);
    expect(channel.calls.map(({ state }) => state)).toEqual(["half-closed", "open"]);
    expect(channel.calls[0]?.bytes).toBeLessThan(600_000);
    expect(Math.max(...channel.last.messages.map(({ length }) => length))).toBeLessThan(15);
  });

  it("when timed-out items hold its credit", async () => {
    const { channel, validateMany, respond, open, advance } = await start();
    await open(4);
    await validateMany(4);
    await advance(500);
    channel.last.respond({ credit: 4 });
    const { results } = await validateMany(1);
    await advance(500);
    expect(channel.calls.map(({ state }) => state)).toEqual(["half-closed", "open"]);
    await respond();
    expect(await results).toMatchObject([VALID]);
  });
});

describe("a timeout (P-116)", () => {
  it("counts against a silent connection, and the next request takes a new stream", async () => {
    const { channel, validateMany, open, advance } = await start();
    await open();
    await validateMany(1);
    await advance(1_000);
    await validateMany(1);
    expect([channel.timeouts, channel.calls.length]).toEqual([1, 2]);
  });

  it("does not count if the stream has delivered other results meanwhile", async () => {
    const { channel, validateMany, open, advance } = await start();
    const { results } = await validateMany(1);
    await advance(100);
    await open();
    await advance(900);
    expect(await results).toMatchObject([{ reason: "timeout" }]);
    expect(channel.timeouts).toBe(0);
  });

  it("does not count if the request spent its deadline in the queue", async () => {
    const { channel, validateMany, respond, open, advance } = await start();
    await open(1);
    await validateMany(1);
    const { results } = await validateMany(2);
    await advance(900);
    await respond(1);
    await advance(100);
    expect(await results).toMatchObject([{ reason: "timeout" }, { reason: "timeout" }]);
    expect(channel.timeouts).toBe(0);
  });
});

describe("the fallback to unary calls (P-117)", () => {
  it.each([
    [status.UNIMPLEMENTED, 60_000],
    [status.PERMISSION_DENIED, 60_000],
    [status.UNKNOWN, 2_000],
  ])("follows a stream that is refused with status %i, for %i ms", async (code, pauseMs) => {
    const { channel, transport, validateMany, advance } = await start();
    const { results } = await validateMany(20, 0);
    channel.last.fail(code);
    await advance();
    for (const { call, reply } of transport.validations) reply.resolve(validReplyTo(call));
    expect(await results).toMatchObject(Array(20).fill(VALID));
    await advance(pauseMs - 1);
    await validateMany(1);
    expect([channel.calls.length, transport.validations.length]).toEqual([1, 21]);
    await advance(1);
    await validateMany(1);
    expect([channel.calls.length, transport.validations.length]).toEqual([2, 21]);
  });

  it("is logged once, until a stream has been accepted again", async () => {
    const logger = { info: vi.fn(), warn: vi.fn() };
    const { channel, validateMany, open, advance } = await start({ logger });
    logger.info.mockClear();
    async function refuse(): Promise<void> {
      await validateMany(1);
      channel.last.fail(status.UNIMPLEMENTED);
      await advance(60_000);
    }
    await refuse();
    await refuse();
    expect(logger.info.mock.calls).toEqual([
      [expect.stringContaining("unary calls"), { reason: "not-implemented" }],
    ]);
    await open();
    await advance(4_000);
    await refuse();
    expect(logger.info).toHaveBeenCalledTimes(2);
  });

  it("follows two streams in a row that a proxy dropped without a response", async () => {
    const { channel, transport, validateMany, advance } = await start();
    await validateMany(2);
    channel.last.fail(status.UNAVAILABLE);
    await advance(10);
    expect(transport.validations).toHaveLength(0);
    channel.last.fail(status.UNAVAILABLE);
    await advance();
    expect(transport.validations).toHaveLength(2);
  });
});
