import { PartitionState } from "#server/store/redis/failover/state/partition-state.ts";
import { RecentEvents } from "#server/store/redis/failover/state/recent-events.ts";
import { describe, expect, it } from "vitest";

import { ManualClock } from "../../../../../../kit/time/manual-clock.ts";

const PARTITION = 3;
const START_MS = 1_800_000_000_000;

function start(): { clock: ManualClock; state: PartitionState } {
  const clock = new ManualClock();
  const events = new RecentEvents({ clock, retentionMs: 300_000, capacity: 100 });
  return { clock, state: new PartitionState(clock, events) };
}

function pull(state: PartitionState, replicationId: string, found = ""): void {
  const before = state.lastSeenLog(PARTITION);
  const { generation } = before;
  state.recordPull(PARTITION, { replicationId, logContinuity: found, generation }, before);
}

describe("an instance's lower bound on the store's time (R6)", () => {
  it("is 0 before the first reply", () => {
    expect(start().state.scriptArguments(PARTITION)[0]).toBe(0);
  });

  it("is the reply's time, counted from its arrival", () => {
    const { clock, state } = start();
    clock.advance(500);

    state.unwrapReply(PARTITION, [START_MS, 1, 0, null]);

    expect(state.scriptArguments(PARTITION)[0]).toBe(START_MS);
  });

  it("advances 0.1 % slower than the monotonic clock", () => {
    const { clock, state } = start();
    state.unwrapReply(PARTITION, [START_MS, 1, 0, null]);

    clock.advance(60_000);

    expect(state.scriptArguments(PARTITION)[0]).toBe(START_MS + 59_940);
  });

  it("is tracked per partition", () => {
    const { state } = start();
    state.unwrapReply(PARTITION, [START_MS, 1, 0, null]);

    expect(state.scriptArguments(PARTITION + 1)[0]).toBe(0);
  });

  it("never decreases", () => {
    const { state } = start();
    state.unwrapReply(PARTITION, [START_MS, 1, 0, null]);

    state.unwrapReply(PARTITION, [START_MS - 3_600_000, 1, 0, null]);

    expect(state.scriptArguments(PARTITION)[0]).toBe(START_MS);
  });

  it.each([
    ["an exact clock, and calls that take long", 1, 50],
    ["a clock 500 ppm fast, and calls that take long", 1.0005, 50],
    ["a clock 500 ppm fast, and calls that take no time", 1.0005, 0],
  ])("is never ahead of the true time, with %s", (_name, rate, latencyMs) => {
    const { clock, state } = start();
    let trueMs = START_MS;
    function advance(ms: number): void {
      trueMs += ms;
      clock.advance(ms * rate);
    }

    for (let call = 0; call < 10_000; call += 1) {
      const [floorMs] = state.scriptArguments(PARTITION);
      advance(latencyMs);
      const nowMs = Math.max(Math.floor(trueMs), floorMs);
      expect(nowMs).toBe(Math.floor(trueMs));
      advance(latencyMs);
      state.unwrapReply(PARTITION, [nowMs, 1, 0, null]);
      advance(10);
    }
  });
});

describe("an instance's last seen revision", () => {
  it("is the latest one reported, whatever order replies arrive in", () => {
    const { state } = start();

    state.unwrapReply(PARTITION, [START_MS, 2, 7, null]);
    state.unwrapReply(PARTITION, [START_MS, 2, 6, null]);
    state.unwrapReply(PARTITION, [START_MS, 1, 9, null]);

    expect(state.scriptArguments(PARTITION).slice(1)).toEqual([2, 7]);
    state.unwrapReply(PARTITION, [START_MS, 3, 0, null]);
    expect(state.scriptArguments(PARTITION).slice(1)).toEqual([3, 0]);
  });

  it("is sent with its replication id and the time since it was seen", () => {
    const { clock, state } = start();
    expect(state.lastSeenLog(PARTITION).replicationId).toBeUndefined();
    state.unwrapReply(PARTITION, [START_MS, 2, 7, null]);
    pull(state, "abc");

    clock.advance(400);

    expect(state.lastSeenLog(PARTITION)).toMatchObject({ replicationId: "abc", ageMs: 400 });
  });

  it("counts as followed while pulls continue", () => {
    const { clock, state } = start();
    expect(state.wasPulledWithin(PARTITION, 3_000)).toBe(false);
    pull(state, "abc");

    clock.advance(3_000);
    state.unwrapReply(PARTITION, [START_MS, 2, 7, null]);

    expect(state.wasPulledWithin(PARTITION, 3_000)).toBe(true);
    expect(state.wasPulledWithin(PARTITION, 2_999)).toBe(false);
  });
});

describe("the revision at which an instance left a timeline", () => {
  function switchToUnrelatedRedis(): PartitionState {
    const { state } = start();
    state.unwrapReply(PARTITION, [START_MS, 2, 7, null]);
    pull(state, "right");
    pull(state, "wrong", "elsewhere");
    return state;
  }

  it("is the last one before the first unrelated Redis, however many follow", () => {
    const state = switchToUnrelatedRedis();
    state.unwrapReply(PARTITION, [START_MS, 3, 0, null]);
    pull(state, "wrong");
    pull(state, "wrong again", "elsewhere");

    expect(state.lastSeenLog(PARTITION).positionOnPreviousRedis).toEqual({
      generation: 2,
      sequence: 7,
    });
  });

  it.each([
    ["it returns to that timeline", "right", "returned"],
    ["another Redis continues the log", "promoted", ""],
  ])("is cleared if %s", (_name, replicationId, found) => {
    const state = switchToUnrelatedRedis();

    pull(state, replicationId, found);

    expect(state.lastSeenLog(PARTITION).positionOnPreviousRedis).toBeUndefined();
  });
});

describe("a reply", () => {
  it("is returned without its envelope", () => {
    const { state } = start();

    expect(state.unwrapReply(PARTITION, [START_MS, 2, 7, [7]]).reply).toEqual([7]);
    expect(state.unwrapReply(PARTITION, [START_MS, 2, 7]).reply).toBeNull();
  });

  it("without an envelope is an error", () => {
    const { state } = start();

    expect(() => state.unwrapReply(PARTITION, Buffer.from("valid"))).toThrow(TypeError);
  });
});
