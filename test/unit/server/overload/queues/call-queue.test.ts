import { setImmediate as nextTurn } from "node:timers/promises";

import { CallQueue } from "#server/overload/queues/call-queue.ts";
import { beforeEach, describe, expect, it } from "vitest";

import { ManualClock } from "../../../../kit/time/manual-clock.ts";

let clock: ManualClock;
let queue: CallQueue;
let started: string[];
let refused: string[];

beforeEach(() => {
  clock = new ManualClock();
  queue = new CallQueue(clock);
  started = [];
  refused = [];
});

function arrive(caller: string, count: number, cost = 1): void {
  // The queue keeps running after its test, so its calls must not record into the next test's list.
  const record = started;
  for (let index = 0; index < count; index += 1) {
    const name = `${caller} ${index}`;
    const call = {
      cost,
      start: () => caller !== "late" && record.push(name) > 0,
      refuse: () => refused.push(name),
    };
    if (queue.tryStart(cost)) call.start();
    else queue.add(caller, call);
  }
}

describe("the call queue", () => {
  it("starts 64 calls in each turn of the event loop, in order of arrival", async () => {
    arrive("shop", 150);
    expect(started).toHaveLength(64);
    await nextTurn();
    await nextTurn();
    expect(started).toHaveLength(128);
    await nextTurn();

    expect(started).toEqual(Array.from({ length: 150 }, (_none, index) => `shop ${index}`));
    expect(queue.size).toBe(0);
  });

  it("lets callers take turns, so that a flood does not delay another caller", async () => {
    arrive("flood", 1000);
    arrive("shop", 2);
    await nextTurn();
    await nextTurn();

    expect(started.slice(64, 68)).toEqual(["flood 64", "shop 0", "flood 65", "shop 1"]);
  });

  it("gives a caller with large entries no more than a caller with single calls", async () => {
    arrive("flood", 16 + 2, 4);
    arrive("shop", 8);
    await nextTurn();
    await nextTurn();

    const callers = started.slice(16).map((name) => name.split(" ")[0]);
    expect(callers.slice(0, 10).join(" ")).toBe("flood shop shop shop shop ".repeat(2).trim());
  });

  it("refuses the oldest calls of the caller with the most when it is full", () => {
    arrive("flood", 64 + 4096);
    arrive("shop", 2);

    expect(refused).toEqual(["flood 64", "flood 65"]);
    expect(queue.size).toBe(4096);
  });

  it("counts a stream message by its cost, in each turn and towards its bound", () => {
    arrive("shop", 2 + 128 + 1, 32);

    expect(started).toEqual(["shop 0", "shop 1"]);
    expect(refused).toEqual(["shop 2"]);
  });

  it("skips a backlog of calls that are too late within one turn", async () => {
    arrive("late", 64 + 400);
    await nextTurn();
    await nextTurn();

    expect(queue.size).toBe(0);
  });

  it("reports the wait of its oldest call", () => {
    arrive("flood", 65);
    clock.advance(30);
    arrive("shop", 1);

    expect(queue.delayMs).toBe(30);
  });
});
