import {
  ACCEPT_PRIORITY_MS,
  FLOOD,
  HANDSHAKE_WAIT_MAX_MS,
  HandshakeQueue,
  SLICE,
  STALL_MS,
} from "#server/overload/queues/handshake-queue.ts";
import { expect, it } from "vitest";

import { ManualClock } from "../../../../kit/time/manual-clock.ts";

function createQueue() {
  const clock = new ManualClock();
  const queue = new HandshakeQueue(clock);
  const started: number[] = [];
  const closed: number[] = [];
  let added = 0;
  function add(count: number, helloMs = 0): void {
    for (let left = count; left > 0; left -= 1) {
      const id = added++;
      const acceptedAtMs = clock.monotonicMs() - helloMs;
      queue.add({ acceptedAtMs, start: () => started.push(id), close: () => closed.push(id) });
    }
  }
  /** Runs a turn of the event loop, and returns the number of handshakes that it started. */
  function turn(otherWorkMs: number, handshakeMs: number): number {
    const { length } = started;
    clock.advance(otherWorkMs);
    for (let more = queue.endTurn(false); more; more = queue.continueSlice())
      clock.advance(handshakeMs);
    return started.length - length;
  }
  return { clock, queue, started, closed, add, turn };
}

it("starts the newest handshake first, and closes those that waited too long", () => {
  const { clock, queue, started, closed, add } = createQueue();
  add(2);
  clock.advance(1);
  add(2);
  queue.endTurn(false);
  expect(started).toEqual([3]);
  clock.advance(HANDSHAKE_WAIT_MAX_MS - 1);
  queue.endTurn(false);
  expect({ started, closed }).toEqual({ started: [3, 2], closed: [0, 1] });
  expect(queue.closed).toEqual({ expired: 2, flood: 0, silent: 0, oversized: 0 });
});

it("lets accepts go first, but only for a bounded time", () => {
  const { clock, queue, started, add } = createQueue();
  add(2);
  queue.endTurn(true);
  expect(started).toEqual([]);
  clock.advance(ACCEPT_PRIORITY_MS);
  queue.endTurn(true);
  clock.advance(SLICE.maxMs);
  queue.continueSlice();
  queue.endTurn(true);
  expect(started).toEqual([1]);
});

it("gives handshakes a bounded share of each turn, and at least one start", () => {
  const { add, turn } = createQueue();
  add(100);
  expect([0, 30, 60, 3_000].map((otherWorkMs) => turn(otherWorkMs, 5))).toEqual([1, 2, 4, 5]);
  expect(turn(3_000, 100)).toBe(1);
});

it.each([
  { handshakes: 9_000, otherWorkMs: 0 },
  { handshakes: 1_000, otherWorkMs: 15 },
  { handshakes: 2_000, otherWorkMs: 60 },
  { handshakes: 1_000, otherWorkMs: 200 },
])(
  "starts $handshakes handshakes before clients give up at 20 s, with turns of $otherWorkMs ms",
  ({ handshakes, otherWorkMs }) => {
    const { clock, queue, started, add, turn } = createQueue();
    const startMs = clock.monotonicMs();
    add(handshakes);
    while (queue.size > 0) turn(otherWorkMs, 2);
    expect(started).toHaveLength(handshakes);
    expect(clock.monotonicMs() - startMs).toBeLessThan(20_000);
  },
);

it("keeps only the newest prompt handshakes of a flood after a stall, until the flood ends", () => {
  const { clock, queue, closed, add } = createQueue();
  queue.sample(STALL_MS);
  add(FLOOD.size);
  expect(closed).toEqual([]);
  add(1);
  expect(closed.at(-1)).toBe(FLOOD.size - FLOOD.waitingMax);
  add(1, FLOOD.helloMaxMs + 1);
  expect(closed.at(-1)).toBe(FLOOD.size + 1);
  expect(queue.closed.flood).toBe(closed.length);

  clock.advance(FLOOD.ms);
  add(FLOOD.size, FLOOD.helloMaxMs + 1);
  expect(queue.size).toBe(FLOOD.waitingMax + FLOOD.size);
});
