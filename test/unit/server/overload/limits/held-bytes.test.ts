import { HeldBytes } from "#server/overload/limits/held-bytes.ts";
import { beforeEach, describe, expect, it } from "vitest";

import { ManualClock } from "../../../../kit/time/manual-clock.ts";

const LIMITS = {
  transferWaitMaxMs: 5000,
  heldBytesPerConnectionMax: 100,
  heldBytesPerCallerMax: 200,
  heldBytesMax: 300,
};

let clock: ManualClock;
let heldBytes: HeldBytes;
let dropped: string[];

beforeEach(() => {
  clock = new ManualClock();
  heldBytes = new HeldBytes(LIMITS, clock);
  dropped = [];
});

/** Reserves one call's bytes, and adds `name` to `dropped` if they are dropped. */
function hold(name: string, bytes: number, { connection = {}, caller = "a" } = {}) {
  const owner = { connection, caller };
  const reservation = heldBytes.hold(owner, bytes, () => dropped.push(name));
  return {
    grow: (more: number) => {
      heldBytes.grow(reservation, more);
    },
    markSent: (less: number) => {
      heldBytes.markSent(reservation, less);
    },
    markComplete: () => {
      heldBytes.markComplete(reservation, 0);
    },
    release: () => {
      heldBytes.release(reservation, owner);
    },
  };
}

describe("held bytes", () => {
  it.each([
    { of: "one connection", limit: "held_bytes_per_connection_max", bytes: 60 },
    { of: "one caller", limit: "held_bytes_per_caller_max", bytes: 80 },
    { of: "the instance", limit: "held_bytes_max", bytes: 90 },
  ])("of $of are limited by dropping the oldest call", ({ of, limit, bytes }) => {
    const shared = {};
    let count = 0;
    while (dropped.length === 0) {
      hold(`call ${count}`, bytes, {
        connection: of === "one connection" ? shared : {},
        caller: of === "the instance" ? `caller ${count}` : "a",
      });
      count += 1;
      clock.advance(1);
    }

    expect(dropped).toEqual(["call 0"]);
    expect(heldBytes.dropped).toMatchObject({ [limit]: 1 });
    expect(heldBytes.bytes).toBe((count - 1) * bytes);
  });

  it("of other callers are kept if one caller exceeds its limit", () => {
    hold("another's", 90, { caller: "b" });
    for (let call = 0; call < 10; call += 1) hold(`flood ${call}`, 50);

    expect(dropped).not.toContain("another's");
    expect(dropped).toHaveLength(6);
    expect(heldBytes.bytes).toBe(90 + 200);
  });

  it("of a reply that is being read are dropped last, however old it is", () => {
    const reading = hold("reading", 90);
    const waiting = hold("waiting", 90);
    clock.advance(4000);
    reading.markSent(10);
    hold("one more", 90);

    expect(dropped).toEqual(["waiting"]);
    waiting.release();
    expect(heldBytes.bytes).toBe(80 + 90);
  });

  it("are dropped after transfer_wait_max without progress, and not before", () => {
    hold("silent", 10);
    const reading = hold("reading", 10);
    for (let step = 0; step < 3; step += 1) {
      clock.advance(3000);
      reading.markSent(1);
    }
    expect(dropped).toEqual(["silent"]);

    clock.advance(4999);
    expect(dropped).toEqual(["silent"]);
    clock.advance(1);
    expect(dropped).toEqual(["silent", "reading"]);
    expect(heldBytes.dropped.transfer_wait_max).toBe(2);
    expect(heldBytes.bytes).toBe(0);
  });

  it("of complete requests count, but only incomplete requests are dropped", () => {
    const caller = { connection: {} };
    const completeRequests = [hold("whole", 50, caller), hold("whole too", 40, caller)];
    for (const each of completeRequests) each.markComplete();
    clock.advance(60_000);
    hold("next", 20, caller);

    expect(dropped).toEqual(["next"]);
    expect(heldBytes.bytes).toBe(90);
    for (const each of completeRequests) each.release();
    hold("another", 90, caller);
    expect(dropped).toEqual(["next"]);
    expect(heldBytes.bytes).toBe(90);
  });

  it("of a trickling request time out from its first byte", () => {
    const trickle = hold("trickle", 1);
    for (let step = 0; step < 5; step += 1) {
      clock.advance(1000);
      trickle.grow(1);
    }

    expect(dropped).toEqual(["trickle"]);
  });

  it("that were dropped or released ignore later updates", () => {
    const call = hold("call", 150);
    expect(dropped).toEqual(["call"]);
    call.grow(50);
    call.markSent(50);
    call.release();
    call.release();

    expect(heldBytes.bytes).toBe(0);
    expect(dropped).toEqual(["call"]);
  });

  it("leave no timer behind after stop()", () => {
    hold("call", 1);
    heldBytes.stop();

    expect(clock.timerCount).toBe(0);
  });
});
