import {
  ACCEPT_PRIORITY_MS,
  FLOOD,
  HANDSHAKE_WAIT_MAX_MS,
  HandshakeQueue,
  STALL_MS,
} from "#server/overload/queues/handshake-queue.js";
import { expect, it } from "vitest";

import { ManualClock } from "../../../../kit/time/manual-clock.js";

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
  return { clock, queue, started, closed, add };
}

it("starts one handshake per turn, newest first, and closes those that waited too long", () => {
  const { clock, queue, started, closed, add } = createQueue();
  add(2);
  clock.advance(1);
  add(2);
  queue.endTurn(false);
  expect(started).toEqual([3]);
  clock.advance(HANDSHAKE_WAIT_MAX_MS - 1);
  queue.endTurn(false);
  expect({ started, closed }).toEqual({ started: [3, 2], closed: [0, 1] });
});

it("lets accepts go first, but only for a bounded time", () => {
  const { clock, queue, started, add } = createQueue();
  add(2);
  queue.endTurn(true);
  expect(started).toEqual([]);
  clock.advance(ACCEPT_PRIORITY_MS);
  queue.endTurn(true);
  queue.endTurn(true);
  expect(started).toEqual([1]);
});

it("serves a cold start of 3,000 clients at 2 ms a handshake, with at most one redial each", () => {
  const { clock, queue, started, closed, add } = createQueue();
  for (let dial = 0; dial < 2; dial += 1) {
    add(dial === 0 ? 9_000 : closed.length);
    while (queue.size > 0) {
      queue.endTurn(false);
      clock.advance(2);
    }
  }
  expect(started).toHaveLength(9_000);
});

it("keeps only the newest prompt handshakes of a flood after a stall, until the flood ends", () => {
  const { clock, queue, closed, add } = createQueue();
  queue.sample(STALL_MS);
  add(FLOOD.size);
  expect(closed).toEqual([]);
  add(1);
  expect(closed.at(-1)).toBe(FLOOD.size - FLOOD.waitingMax);
  add(1, FLOOD.helloMaxMs + 1);
  expect(closed.at(-1)).toBe(FLOOD.size + 1);

  clock.advance(FLOOD.ms);
  add(FLOOD.size, FLOOD.helloMaxMs + 1);
  expect(queue.size).toBe(FLOOD.waitingMax + FLOOD.size);
});
