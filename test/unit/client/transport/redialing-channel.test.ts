import { RedialingChannel } from "#client/transport/redialing-channel.js";
import { connectivityState, Metadata, status as Code, type ServiceError } from "@grpc/grpc-js";
import { describe, expect, it } from "vitest";

import { ManualClock } from "../../../kit/time/manual-clock.js";

/** A grpc-js client whose handshakes the test controls. */
class FakeClient {
  isClosed = false;
  #state = connectivityState.IDLE;
  #watcher: (() => void) | undefined;

  close(): void {
    this.isClosed = true;
    this.#moveTo(connectivityState.SHUTDOWN);
  }

  getChannel() {
    return {
      getConnectivityState: () => {
        // A real channel reconnects if it is queried after it was closed.
        expect(this.isClosed).toBe(false);
        return this.#state;
      },
      watchConnectivityState: (_state: connectivityState, _deadline: unknown, run: () => void) => {
        this.#watcher = run;
      },
    };
  }

  fail(): void {
    this.#moveTo(connectivityState.TRANSIENT_FAILURE);
  }

  completeHandshake(): void {
    this.#moveTo(connectivityState.CONNECTING);
    this.#moveTo(connectivityState.READY);
  }

  #moveTo(state: connectivityState): void {
    this.#state = state;
    const watcher = this.#watcher;
    this.#watcher = undefined;
    watcher?.();
  }
}

const DEADLINE_MS = 750;

function createChannel(hasSparePeers = false) {
  const clock = new ManualClock();
  const opened: FakeClient[] = [];
  const replacedSinceMs: number[] = [];
  const respondingPeers: string[] = [];
  const channel = new RedialingChannel({
    clock,
    hasSparePeers,
    open: () => {
      const client = new FakeClient();
      opened.push(client);
      return client;
    },
    onReplaced: (sinceMs) => {
      replacedSinceMs.push(sinceMs);
    },
    onResponse: (peer) => {
      respondingPeers.push(peer);
    },
  });
  function timeOut(peer = "a"): void {
    const call = channel.call();
    clock.advance(DEADLINE_MS);
    call.recordTimeout(peer);
  }
  function respond(error: ServiceError | null = null, peer = "a"): void {
    channel.call().recordEnd(peer, error);
  }
  return { clock, channel, opened, timeOut, respond, replacedSinceMs, respondingPeers };
}

function failure(code: Code): ServiceError {
  return Object.assign(new Error(), { code, details: "", metadata: new Metadata() });
}

function closedFlags(opened: readonly FakeClient[]): boolean[] {
  return opened.map(({ isClosed }) => isClosed);
}

describe("a redialing channel", () => {
  it("replaces a connection that failed before the first call", () => {
    const { channel, opened, respond } = createChannel();
    channel.connect();
    channel.recordResponseElsewhere("a", 0);
    expect(closedFlags(opened)).toEqual([false]);
    channel.client.fail();
    channel.recordResponseElsewhere("a", 0);
    channel.redialIfSilentSince(0);
    expect(closedFlags(opened)).toEqual([true, true, false]);
    respond();
    channel.client.fail();
    channel.recordResponseElsewhere("a", 0);
    expect(opened).toHaveLength(3);
  });

  it("redials after two consecutive timeouts of one peer", () => {
    const { clock, channel, opened, timeOut, replacedSinceMs } = createChannel();
    timeOut();
    const silentSinceMs = clock.monotonicMs();
    expect(opened.length).toBe(1);
    timeOut();

    expect(closedFlags(opened)).toEqual([false, false]);
    expect(channel.client).toBe(opened[0]);
    opened[1]?.completeHandshake();
    expect(closedFlags(opened)).toEqual([true, false]);
    expect(channel.client).toBe(opened[1]);
    expect(replacedSinceMs).toEqual([silentSinceMs]);
  });

  it("does not redial after one stall, however many calls time out", () => {
    const { clock, channel, opened } = createChannel();
    const calls = Array.from({ length: 100 }, () => channel.call());
    clock.advance(DEADLINE_MS);
    for (const call of calls) call.recordTimeout("a");

    expect(opened.length).toBe(1);
  });

  it.each([null, failure(Code.INVALID_ARGUMENT), failure(Code.RESOURCE_EXHAUSTED)])(
    "does not redial if the peer responded between the timeouts (%o)",
    (error) => {
      const { opened, timeOut, respond } = createChannel();
      timeOut();
      respond(error);
      timeOut();

      expect(opened.length).toBe(1);
    },
  );

  it.each([
    [failure(Code.UNAVAILABLE), "a"],
    [failure(Code.CANCELLED), "a"],
    [null, "b"],
  ] as const)("redials despite a result that proves nothing about the peer (%#)", (error, peer) => {
    const { opened, timeOut, respond } = createChannel();
    timeOut();
    respond(error, peer);
    timeOut();

    expect(opened.length).toBe(2);
  });

  it("counts a deadline that the transport noticed first", () => {
    const { clock, channel, opened } = createChannel();
    for (let calls = 0; calls < 2; calls += 1) {
      const call = channel.call();
      clock.advance(DEADLINE_MS);
      call.recordEnd("a", failure(Code.DEADLINE_EXCEEDED));
    }

    expect(opened.length).toBe(2);
  });

  it("ignores timeouts on a replaced channel", () => {
    const { clock, channel, opened, timeOut } = createChannel();
    const early = [channel.call(), channel.call()];
    timeOut();
    timeOut();
    opened[1]?.completeHandshake();
    clock.advance(60_000);
    for (const call of early) call.recordTimeout("a");
    timeOut();

    expect(opened.length).toBe(2);
  });

  it("does not redial once it is closed", () => {
    const { clock, channel, opened, timeOut } = createChannel();
    timeOut();
    timeOut();
    channel.close();
    timeOut();

    expect(closedFlags(opened)).toEqual([true, true]);
    expect(clock.timerCount).toBe(0);
  });
});

describe("the dials of an unresponsive channel", () => {
  it("start every second until one connects, and each get four seconds", () => {
    const { clock, channel, opened, timeOut } = createChannel();
    timeOut();
    timeOut();
    clock.advance(3_000);
    expect(closedFlags(opened)).toEqual([false, false, false, false, false]);
    clock.advance(1_000);
    expect(closedFlags(opened)).toEqual([false, true, false, false, false, false]);

    opened[2]?.completeHandshake();
    expect(channel.client).toBe(opened[2]);
    expect(closedFlags(opened)).toEqual([true, true, false, true, true, true]);
    expect(clock.timerCount).toBe(0);
  });

  it("stop if the current connection gets a response", () => {
    const { clock, channel, opened, timeOut, respond } = createChannel();
    timeOut();
    timeOut();
    respond();

    expect(closedFlags(opened)).toEqual([false, true]);
    expect(channel.client).toBe(opened[0]);
    expect(clock.timerCount).toBe(0);
  });

  it("back off while a peer completes handshakes but does not respond", () => {
    const { clock, opened, timeOut, respond } = createChannel();
    const atMs: number[] = [];
    const startMs = clock.monotonicMs();
    for (let calls = 0; calls < 60; calls += 1) {
      const before = opened.length;
      timeOut();
      if (opened.length === before) continue;
      atMs.push(clock.monotonicMs() - startMs);
      opened.at(-1)?.completeHandshake();
    }
    const gaps = atMs.slice(1).map((ms, index) => ms - (atMs[index] ?? 0));

    expect(gaps.slice(0, 4)).toEqual([2_250, 4_500, 8_250, 8_250]);
    respond();
    clock.advance(1_250);
    timeOut();
    const { length } = opened;
    timeOut();
    expect(opened.length).toBe(length + 1);
  });
});

describe("a response on another channel", () => {
  it("causes a redial only if the same peer is unresponsive on this channel", () => {
    const { clock, channel, opened, timeOut } = createChannel();
    timeOut("a");
    channel.recordResponseElsewhere("b", clock.monotonicMs());
    expect(opened.length).toBe(1);

    channel.recordResponseElsewhere("a", clock.monotonicMs());
    expect(opened.length).toBe(2);
  });

  it("counts only if its request was sent after the first timeout", () => {
    const { clock, channel, opened, timeOut } = createChannel();
    timeOut();
    channel.recordResponseElsewhere("a", clock.monotonicMs() - 1);

    expect(opened.length).toBe(1);
  });

  it("causes at most one redial every two seconds", () => {
    const { clock, channel, opened, timeOut } = createChannel();
    const atMs: number[] = [];
    for (let rounds = 0; rounds < 40; rounds += 1) {
      const before = opened.length;
      timeOut();
      channel.recordResponseElsewhere("a", clock.monotonicMs());
      if (opened.length === before) continue;
      atMs.push(clock.monotonicMs());
      opened.at(-1)?.completeHandshake();
    }
    const gaps = atMs.slice(1).map((ms, index) => ms - (atMs[index] ?? 0));

    expect(gaps.slice(0, 2)).toEqual([2_250, 4_500]);
  });

  it("is reported to onResponse with its peer", () => {
    const { respond, timeOut, respondingPeers } = createChannel();
    respond(null, "a");
    respond(failure(Code.UNAVAILABLE), "b");
    timeOut("c");

    expect(respondingPeers).toEqual(["a"]);
  });
});

describe("after another channel was found dead, a channel", () => {
  it("redials if it is in use and has had no response since", () => {
    const { clock, channel, opened, respond } = createChannel();
    respond();
    clock.advance(1);
    channel.redialIfSilentSince(clock.monotonicMs());

    expect(opened.length).toBe(2);
  });

  it("does not redial if it has had a response since, or was never used", () => {
    const { clock, channel, opened, respond } = createChannel();
    channel.redialIfSilentSince(clock.monotonicMs());
    respond();
    channel.redialIfSilentSince(clock.monotonicMs());

    expect(opened.length).toBe(1);
  });
});

describe("timeouts from two different peers", () => {
  it.each([
    { hasSparePeers: true, hasResponse: false, channels: 2 },
    { hasSparePeers: true, hasResponse: true, channels: 1 },
    { hasSparePeers: false, hasResponse: false, channels: 1 },
  ])("cause a dial only with spare peers and no response in between: %o", (row) => {
    const { opened, timeOut, respond } = createChannel(row.hasSparePeers);

    timeOut("a");
    if (row.hasResponse) respond(null, "c");
    timeOut("b");

    expect(opened).toHaveLength(row.channels);
  });
});
