import { systemRandomness } from "#client/base/random.ts";
import { type AttemptListener, type Dial, Peer } from "#client/transport/owner/peer.ts";
import { describe, expect, it } from "vitest";

import { ManualClock } from "../../../../kit/time/manual-clock.ts";

const [CALLS, WATCH, SYNCS] = [0, 1, 2];

function createPeer(fraction = 0) {
  const clock = new ManualClock();
  const startMs = clock.monotonicMs();
  function now() {
    return clock.monotonicMs() - startMs;
  }
  const peer = new Peer(
    { clock, randomness: { ...systemRandomness, fraction: () => fraction } },
    () => undefined,
  );
  const sockets: (AttemptListener & { priority: number; atMs: number; livedMs?: number })[] = [];
  const failures: unknown[] = [];
  const lookups: number[] = [];
  function request(priority: number, wasDropped = false) {
    const dial: Dial = {
      ...{ priority, wasDropped },
      fail: (cause) => failures.push(cause),
      resolveAgain: () => lookups.push(priority),
      attempt: (listener) => {
        const socket = { ...listener, priority, atMs: now() };
        sockets.push(socket);
        return () => Object.assign(socket, { livedMs: now() - socket.atMs });
      },
    };
    peer.request(dial);
    return dial;
  }
  function gaps() {
    return sockets.slice(1).map(({ atMs }, index) => atMs - (sockets[index]?.atMs ?? 0));
  }
  function priorities() {
    return sockets.map(({ priority }) => priority);
  }
  return { clock, peer, sockets, failures, lookups, request, gaps, priorities };
}

describe("a silent peer", () => {
  it("is probed at growing intervals, and each probe has a growing time", () => {
    const { clock, sockets, request, gaps } = createPeer();
    request(SYNCS);
    clock.advance(40_000);

    expect(gaps().map((ms) => ms / 1_000)).toEqual([3, 2, 2, 2, 2, 4, 8, 8, 8]);
    const lifetimes = sockets.map(({ livedMs = 0 }) => livedMs / 1_000);
    expect(lifetimes).toEqual([23, 4, 4, 4, 6, 12, 16, 16, 0, 0]);
  });

  it("is probed with jitter", () => {
    const { clock, request, gaps } = createPeer(0.5);
    request(SYNCS);
    clock.advance(60_000);

    expect([gaps()[1], gaps().at(-1)]).toEqual([1_750, 7_000]);
  });

  it.each(["handshake", "response"])(
    "is probed by one channel, and the others follow a %s",
    (event) => {
      const { clock, peer, sockets, lookups, request, priorities } = createPeer();
      peer.recordSilence();
      for (const priority of [WATCH, CALLS, SYNCS]) request(priority);
      clock.advance(2_000);
      expect([priorities(), lookups]).toEqual([
        [WATCH, SYNCS],
        [WATCH, CALLS, SYNCS],
      ]);

      if (event === "handshake") sockets[1]?.onConnected();
      else peer.recordResponse(true);

      expect(priorities().slice(2)).toEqual(event === "handshake" ? [WATCH, CALLS] : [CALLS]);
    },
  );

  it("may still complete an early handshake, which ends the probes", () => {
    const { clock, sockets, request } = createPeer();
    request(SYNCS);
    clock.advance(15_000);

    expect([sockets[0]?.onConnected(), sockets.at(-1)?.onConnected()]).toEqual([true, false]);
    expect(sockets.filter(({ livedMs }) => livedMs === undefined)).toEqual([sockets[0]]);
    expect(clock.timerCount).toBe(0);
  });

  it("is not one whose handshakes make progress", () => {
    const { clock, sockets, request } = createPeer();
    request(SYNCS);
    clock.advance(2_999);
    sockets[0]?.onProgress();
    clock.advance(2_999);

    expect(sockets).toHaveLength(1);
  });

  it("fails no dial by closing an earlier attempt", () => {
    const { clock, sockets, failures, request } = createPeer();
    request(SYNCS);
    clock.advance(3_000);
    sockets[0]?.onFailure("closed");

    expect([failures, sockets[1]?.onConnected()]).toEqual([[], true]);
  });

  it("keeps its backoff, but no socket or timer, if a dial is withdrawn", () => {
    const { clock, peer, sockets, request, gaps } = createPeer();
    peer.recordSilence();
    peer.withdraw(request(SYNCS));
    expect([sockets[0]?.livedMs, clock.timerCount]).toEqual([0, 0]);

    request(SYNCS);
    clock.advance(2_000);
    expect(gaps()).toEqual([2_000]);
  });
});

describe("a peer that refuses connections", () => {
  it("is dialled with backoff, and the dials in between fail with the same cause", () => {
    const { clock, sockets, failures, request, gaps } = createPeer();
    for (let step = 0; step < 220; step += 1) {
      request(SYNCS);
      sockets.at(-1)?.onFailure("refused");
      clock.advance(100);
    }

    expect([...new Set(gaps())]).toEqual([100, 200, 400, 800, 1_000, 2_000, 4_000]);
    expect(failures).toEqual(Array(220).fill("refused"));
  });

  it.each([WATCH, SYNCS])(
    "is dialled at priority %i despite a delay from other calls",
    (urgent) => {
      const { sockets, request, priorities } = createPeer();
      for (const priority of [CALLS, CALLS, urgent, urgent]) {
        request(priority);
        sockets.at(-1)?.onFailure("refused");
      }

      expect(priorities()).toEqual([CALLS, urgent]);
    },
  );
});

it.each([
  { responds: false, dials: 10 },
  { responds: true, dials: 20 },
])("paces a peer that drops each new connection, unless it responds: %o", ({ responds, dials }) => {
  const { clock, peer, sockets, request } = createPeer();
  do {
    if (responds) peer.recordResponse(false);
    request(SYNCS, true);
  } while (sockets.at(-1)?.onConnected() === true && sockets.length < 20);
  clock.advance(2_000);

  expect(sockets).toHaveLength(dials);
});
