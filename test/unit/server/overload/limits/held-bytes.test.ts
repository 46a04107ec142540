import { HeldBytes } from "#server/overload/limits/held-bytes.js";
import { beforeEach, describe, expect, it } from "vitest";

import { ManualClock } from "../../../../kit/time/manual-clock.js";

const LIMITS = {
  transferWaitMaxMs: 5000,
  heldBytesPerConnectionMax: 100,
  heldBytesPerCallerMax: 200,
  heldBytesMax: 300,
};

let clock: ManualClock;
let held: HeldBytes;
let dropped: string[];

beforeEach(() => {
  clock = new ManualClock();
  held = new HeldBytes(LIMITS, clock);
  dropped = [];
});

/** One call's bytes: `name` is told when they are dropped. */
function hold(name: string, bytes: number, { connection = {}, caller = "a" } = {}) {
  const heldFor = { connection, caller };
  const holding = held.hold(heldFor, bytes, () => dropped.push(name));
  return {
    grow: (more: number) => {
      held.grow(holding, more);
    },
    taken: (less: number) => {
      held.markSent(holding, less);
    },
    keep: () => {
      held.markComplete(holding, 0);
    },
    release: () => {
      held.release(holding, heldFor);
    },
  };
}

describe("the bytes on their way", () => {
  it.each([
    { of: "one connection", limit: "held_bytes_per_connection_max", bytes: 60 },
    { of: "one caller", limit: "held_bytes_per_caller_max", bytes: 80 },
    { of: "the replica", limit: "held_bytes_max", bytes: 90 },
  ])("of $of are within the bound: who waited longest goes", ({ of, limit, bytes }) => {
    const shared = {};
    let count = 0;
    while (dropped.length === 0) {
      hold(`call ${count}`, bytes, {
        connection: of === "one connection" ? shared : {},
        caller: of === "the replica" ? `caller ${count}` : "a",
      });
      count += 1;
      clock.advance(1);
    }

    expect(dropped).toEqual(["call 0"]);
    expect(held.dropped).toMatchObject({ [limit]: 1 });
    expect(held.bytes).toBe((count - 1) * bytes);
  });

  it("of others are left alone by a caller that is above its bound", () => {
    hold("another's", 90, { caller: "b" });
    for (let call = 0; call < 10; call += 1) hold(`flood ${call}`, 50);

    expect(dropped).not.toContain("another's");
    expect(dropped).toHaveLength(6);
    expect(held.bytes).toBe(90 + 200);
  });

  it("of a reader go last, however long its reply is under way", () => {
    const reading = hold("reading", 90);
    const waiting = hold("waiting", 90);
    clock.advance(4000);
    reading.taken(10);
    hold("one more", 90);

    expect(dropped).toEqual(["waiting"]);
    waiting.release();
    expect(held.bytes).toBe(80 + 90);
  });

  it("are dropped where nothing is taken for as long as it may wait, and not before", () => {
    hold("silent", 10);
    const reading = hold("reading", 10);
    for (let step = 0; step < 3; step += 1) {
      clock.advance(3000);
      reading.taken(1);
    }
    expect(dropped).toEqual(["silent"]);

    clock.advance(4999);
    expect(dropped).toEqual(["silent"]);
    clock.advance(1);
    expect(dropped).toEqual(["silent", "reading"]);
    expect(held.dropped.transfer_wait_max).toBe(2);
    expect(held.bytes).toBe(0);
  });

  it("of requests that are worked on count, and what is still to come goes", () => {
    const caller = { connection: {} };
    const whole = [hold("whole", 50, caller), hold("whole too", 40, caller)];
    for (const each of whole) each.keep();
    clock.advance(60_000);
    hold("next", 20, caller);

    expect(dropped).toEqual(["next"]);
    expect(held.bytes).toBe(90);
    for (const each of whole) each.release();
    hold("another", 90, caller);
    expect(dropped).toEqual(["next"]);
    expect(held.bytes).toBe(90);
  });

  it("are judged from their beginning where they grow: a trickle is no progress", () => {
    const trickle = hold("trickle", 1);
    for (let step = 0; step < 5; step += 1) {
      clock.advance(1000);
      trickle.grow(1);
    }

    expect(dropped).toEqual(["trickle"]);
  });

  it("that were dropped or released count no more, whatever is told of them", () => {
    const call = hold("call", 150);
    expect(dropped).toEqual(["call"]);
    call.grow(50);
    call.taken(50);
    call.release();
    call.release();

    expect(held.bytes).toBe(0);
    expect(dropped).toEqual(["call"]);
  });

  it("leave no timer behind once it was stopped", () => {
    hold("call", 1);
    held.stop();

    expect(clock.timerCount).toBe(0);
  });
});
