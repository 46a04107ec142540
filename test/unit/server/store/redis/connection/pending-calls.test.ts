import { PendingCalls } from "#server/store/redis/connection/pending-calls.ts";
import { beforeEach, describe, expect, it } from "vitest";

import { ManualClock } from "../../../../../kit/time/manual-clock.ts";

const CALL = { queue: 0, weight: 1 };

/** A reply that the test completes. */
class Reply {
  readonly promise: Promise<string>;
  arrive: (value: string) => void = () => undefined;
  fail: (error: Error) => void = () => undefined;

  constructor() {
    this.promise = new Promise((resolve, reject) => {
      this.arrive = resolve;
      this.fail = reject;
    });
  }
}

describe("a connection's pending calls", () => {
  let clock: ManualClock;
  let outstanding: PendingCalls;

  beforeEach(() => {
    clock = new ManualClock();
    outstanding = new PendingCalls({ clock, waitMaxMs: 300 });
  });

  it("are counted by weight until each reply has been read", async () => {
    const [first, second] = [new Reply(), new Reply()];
    const calls = [
      outstanding.track({ queue: 0, weight: 32 }, first.promise),
      outstanding.track({ queue: 0, weight: 5 }, second.promise),
    ];
    expect(outstanding.weight).toBe(37);

    first.arrive("one");
    expect(await calls[0]).toBe("one");
    expect(outstanding.weight).toBe(5);
    second.fail(new Error("Connection is closed."));
    await expect(calls[1]).rejects.toThrow("Connection is closed.");
    expect(outstanding.weight).toBe(0);
    expect(clock.timerCount).toBe(0);
  });

  it("stay counted after a timeout, and block the connection until the reply arrives", async () => {
    const reply = new Reply();
    const call = expect(outstanding.track(CALL, reply.promise)).rejects.toThrow("timed out");

    await clock.advanceAsync(299);
    expect(outstanding.hasOverdueReply(0)).toBe(false);
    await clock.advanceAsync(1);
    await call;
    expect(outstanding.weight).toBe(1);
    expect(outstanding.hasOverdueReply(0)).toBe(true);
    reply.arrive("late");
    await reply.promise;

    expect(outstanding.weight).toBe(0);
    expect(outstanding.hasOverdueReply(0)).toBe(false);
  });

  it("do not time out if the reply arrived while this process was stalled", async () => {
    const reply = new Reply();
    const call = outstanding.track(CALL, reply.promise);

    clock.advance(60_000);
    reply.arrive("in time");

    expect(await call).toBe("in time");
    await clock.advanceAsync(0);
    expect(outstanding.hasOverdueReply(0)).toBe(false);
  });

  it("block only the cluster node that timed out", async () => {
    const call = outstanding.track({ queue: 3, weight: 1 }, new Reply().promise);
    await Promise.all([expect(call).rejects.toThrow(), clock.advanceAsync(300)]);

    expect([2, 3, 4].map((queue) => outstanding.hasOverdueReply(queue))).toEqual([
      false,
      true,
      false,
    ]);
  });

  it("report the shortest wait among the calls completed since the last reading", async () => {
    const replies = [new Reply(), new Reply(), new Reply()];
    const calls = replies.map(({ promise }) => outstanding.track(CALL, promise));
    clock.advance(80);
    replies[0]?.arrive("");
    await calls[0];
    clock.advance(20);
    replies[1]?.arrive("");
    await calls[1];

    expect(outstanding.takeMinLatencyMs()).toBe(80);
    expect(outstanding.takeMinLatencyMs()).toBe(0);
    replies[2]?.arrive("");
    await calls[2];
    expect(outstanding.takeMinLatencyMs()).toBe(100);
  });
});
