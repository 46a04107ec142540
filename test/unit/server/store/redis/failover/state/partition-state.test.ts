import { PartitionState } from "#server/store/redis/failover/state/partition-state.js";
import { RecentEvents } from "#server/store/redis/failover/state/recent-events.js";
import { describe, expect, it } from "vitest";

import { ManualClock } from "../../../../../../kit/time/manual-clock.js";

const PARTITION = 3;
const START_MS = 1_800_000_000_000;

function start(): { clock: ManualClock; knowledge: PartitionState } {
  const clock = new ManualClock();
  const events = new RecentEvents({ clock, keptMs: 300_000, keptMax: 100 });
  return { clock, knowledge: new PartitionState(clock, events) };
}

function pull(knowledge: PartitionState, replicationId: string, found = ""): void {
  const before = knowledge.history(PARTITION);
  const { generation } = before;
  knowledge.notePull(PARTITION, { replicationId, found, generation }, before);
}

describe("the time that a replica carries (R6)", () => {
  it("is nothing before an answer told any", () => {
    expect(start().knowledge.arguments(PARTITION)[0]).toBe(0);
  });

  it("is what was told, dated at its receipt", () => {
    const { clock, knowledge } = start();
    clock.advance(500);

    knowledge.open(PARTITION, [START_MS, 1, 0, null]);

    expect(knowledge.arguments(PARTITION)[0]).toBe(START_MS);
  });

  it("moves on by a thousandth less than the monotonic clock", () => {
    const { clock, knowledge } = start();
    knowledge.open(PARTITION, [START_MS, 1, 0, null]);

    clock.advance(60_000);

    expect(knowledge.arguments(PARTITION)[0]).toBe(START_MS + 59_940);
  });

  it("is of one partition", () => {
    const { knowledge } = start();
    knowledge.open(PARTITION, [START_MS, 1, 0, null]);

    expect(knowledge.arguments(PARTITION + 1)[0]).toBe(0);
  });

  it("does not fall to an earlier time", () => {
    const { knowledge } = start();
    knowledge.open(PARTITION, [START_MS, 1, 0, null]);

    knowledge.open(PARTITION, [START_MS - 3_600_000, 1, 0, null]);

    expect(knowledge.arguments(PARTITION)[0]).toBe(START_MS);
  });

  it.each([
    ["an exact clock, and calls that take long", 1, 50],
    ["a clock 500 ppm fast, and calls that take long", 1.0005, 50],
    ["a clock 500 ppm fast, and calls that take no time", 1.0005, 0],
  ])("is never ahead of the world, with %s", (_name, rate, wayMs) => {
    const { clock, knowledge } = start();
    let worldMs = START_MS;
    function pass(ms: number): void {
      worldMs += ms;
      clock.advance(ms * rate);
    }

    for (let call = 0; call < 10_000; call += 1) {
      const [floorMs] = knowledge.arguments(PARTITION);
      pass(wayMs);
      const nowMs = Math.max(Math.floor(worldMs), floorMs);
      expect(nowMs).toBe(Math.floor(worldMs));
      pass(wayMs);
      knowledge.open(PARTITION, [nowMs, 1, 0, null]);
      pass(10);
    }
  });
});

describe("the place of the log that a replica carries", () => {
  it("is the latest that was told, whatever order answers come in", () => {
    const { knowledge } = start();

    knowledge.open(PARTITION, [START_MS, 2, 7, null]);
    knowledge.open(PARTITION, [START_MS, 2, 6, null]);
    knowledge.open(PARTITION, [START_MS, 1, 9, null]);

    expect(knowledge.arguments(PARTITION).slice(1)).toEqual([2, 7]);
    knowledge.open(PARTITION, [START_MS, 3, 0, null]);
    expect(knowledge.arguments(PARTITION).slice(1)).toEqual([3, 0]);
  });

  it("is told with its replication id and the time since it was seen", () => {
    const { clock, knowledge } = start();
    expect(knowledge.history(PARTITION).rid).toBeUndefined();
    knowledge.open(PARTITION, [START_MS, 2, 7, null]);
    pull(knowledge, "abc");

    clock.advance(400);

    expect(knowledge.history(PARTITION)).toMatchObject({ rid: "abc", unseen: 400 });
  });

  it("is followed for as long as pulls go on", () => {
    const { clock, knowledge } = start();
    expect(knowledge.isFollowed(PARTITION, 3_000)).toBe(false);
    pull(knowledge, "abc");

    clock.advance(3_000);
    knowledge.open(PARTITION, [START_MS, 2, 7, null]);

    expect(knowledge.isFollowed(PARTITION, 3_000)).toBe(true);
    expect(knowledge.isFollowed(PARTITION, 2_999)).toBe(false);
  });
});

describe("the place that a replica left", () => {
  function leave(): PartitionState {
    const { knowledge } = start();
    knowledge.open(PARTITION, [START_MS, 2, 7, null]);
    pull(knowledge, "right");
    pull(knowledge, "wrong", "elsewhere");
    return knowledge;
  }

  it("is the last one before a Redis that had nothing of it, however many follow", () => {
    const knowledge = leave();
    knowledge.open(PARTITION, [START_MS, 3, 0, null]);
    pull(knowledge, "wrong");
    pull(knowledge, "wrong again", "elsewhere");

    expect(knowledge.history(PARTITION).left).toEqual({ generation: 2, sequence: 7 });
  });

  it.each([
    ["it is back there", "right", "returned"],
    ["another Redis goes on with the log", "promoted", ""],
  ])("is forgotten where %s", (_name, replicationId, found) => {
    const knowledge = leave();

    pull(knowledge, replicationId, found);

    expect(knowledge.history(PARTITION).left).toBeUndefined();
  });
});

describe("a reply", () => {
  it("is handed on without what was told beside it", () => {
    const { knowledge } = start();

    expect(knowledge.open(PARTITION, [START_MS, 2, 7, [7]])).toEqual([7]);
    expect(knowledge.open(PARTITION, [START_MS, 2, 7])).toBeNull();
  });

  it("that tells nothing beside is an error and no answer", () => {
    const { knowledge } = start();

    expect(() => knowledge.open(PARTITION, Buffer.from("valid"))).toThrow(TypeError);
  });
});
