import { RedialingChannel } from "#client/transport/redialing-channel.js";
import { connectivityState, Metadata, status as Code, type ServiceError } from "@grpc/grpc-js";
import { describe, expect, it } from "vitest";

import { ManualClock } from "../../../kit/time/manual-clock.js";

/** A client of grpc-js whose handshakes succeed when the test says so. */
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
        // The real one connects again when it is asked after its end.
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

  shakeHands(): void {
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

function createChannel() {
  const clock = new ManualClock();
  const opened: FakeClient[] = [];
  const replacedSinceMs: number[] = [];
  const answered: string[] = [];
  const channel = new RedialingChannel({
    clock,
    open: () => {
      const client = new FakeClient();
      opened.push(client);
      return client;
    },
    onReplaced: (sinceMs) => {
      replacedSinceMs.push(sinceMs);
    },
    onResponse: (peer) => {
      answered.push(peer);
    },
  });
  function letRunOut(peer = "a"): void {
    const call = channel.call();
    clock.advance(DEADLINE_MS);
    call.recordTimeout(peer);
  }
  function answer(error: ServiceError | null = null, peer = "a"): void {
    channel.call().recordEnd(peer, error);
  }
  return { clock, channel, opened, letRunOut, answer, replacedSinceMs, answered };
}

function failure(code: Code): ServiceError {
  return Object.assign(new Error(), { code, details: "", metadata: new Metadata() });
}

function closedOnes(opened: readonly FakeClient[]): boolean[] {
  return opened.map(({ isClosed }) => isClosed);
}

describe("a redialing channel", () => {
  it("carries no outage from before its first call into that call", () => {
    const { channel, opened, answer } = createChannel();
    channel.connect();
    channel.recordResponseElsewhere("a", 0);
    expect(closedOnes(opened)).toEqual([false]);
    channel.client.fail();
    channel.recordResponseElsewhere("a", 0);
    channel.redialIfSilentSince(0);
    expect(closedOnes(opened)).toEqual([true, true, false]);
    answer();
    channel.client.fail();
    channel.recordResponseElsewhere("a", 0);
    expect(opened).toHaveLength(3);
  });

  it("is dialled again after two calls in a row that one peer let run out", () => {
    const { clock, channel, opened, letRunOut, replacedSinceMs } = createChannel();
    letRunOut();
    const silentSinceMs = clock.monotonicMs();
    expect(opened.length).toBe(1);
    letRunOut();

    expect(closedOnes(opened)).toEqual([false, false]);
    expect(channel.client).toBe(opened[0]);
    opened[1]?.shakeHands();
    expect(closedOnes(opened)).toEqual([true, false]);
    expect(channel.client).toBe(opened[1]);
    expect(replacedSinceMs).toEqual([silentSinceMs]);
  });

  it("is not for one slow moment, however many calls it holds up", () => {
    const { clock, channel, opened } = createChannel();
    const calls = Array.from({ length: 100 }, () => channel.call());
    clock.advance(DEADLINE_MS);
    for (const call of calls) call.recordTimeout("a");

    expect(opened.length).toBe(1);
  });

  it.each([null, failure(Code.INVALID_ARGUMENT), failure(Code.RESOURCE_EXHAUSTED)])(
    "is not where the peer said anything in between (%o)",
    (error) => {
      const { opened, letRunOut, answer } = createChannel();
      letRunOut();
      answer(error);
      letRunOut();

      expect(opened.length).toBe(1);
    },
  );

  it.each([
    [failure(Code.UNAVAILABLE), "a"],
    [failure(Code.CANCELLED), "a"],
    [null, "b"],
  ] as const)("is where what came in between said nothing of that peer (%#)", (error, peer) => {
    const { opened, letRunOut, answer } = createChannel();
    letRunOut();
    answer(error, peer);
    letRunOut();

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

  it("ignores what an earlier channel's calls came to", () => {
    const { clock, channel, opened, letRunOut } = createChannel();
    const early = [channel.call(), channel.call()];
    letRunOut();
    letRunOut();
    opened[1]?.shakeHands();
    clock.advance(60_000);
    for (const call of early) call.recordTimeout("a");
    letRunOut();

    expect(opened.length).toBe(2);
  });

  it("is not dialled again once it is closed", () => {
    const { clock, channel, opened, letRunOut } = createChannel();
    letRunOut();
    letRunOut();
    channel.close();
    letRunOut();

    expect(closedOnes(opened)).toEqual([true, true]);
    expect(clock.timerCount).toBe(0);
  });
});

describe("the dials of a channel on which nobody answers", () => {
  it("go on every second while none shakes hands, and a slow one has four", () => {
    const { clock, channel, opened, letRunOut } = createChannel();
    letRunOut();
    letRunOut();
    clock.advance(3_000);
    expect(closedOnes(opened)).toEqual([false, false, false, false, false]);
    clock.advance(1_000);
    expect(closedOnes(opened)).toEqual([false, true, false, false, false, false]);

    opened[2]?.shakeHands();
    expect(channel.client).toBe(opened[2]);
    expect(closedOnes(opened)).toEqual([true, true, false, true, true, true]);
    expect(clock.timerCount).toBe(0);
  });

  it("end where the present connection is answered on after all", () => {
    const { clock, channel, opened, letRunOut, answer } = createChannel();
    letRunOut();
    letRunOut();
    answer();

    expect(closedOnes(opened)).toEqual([false, true]);
    expect(channel.client).toBe(opened[0]);
    expect(clock.timerCount).toBe(0);
  });

  it("are fewer and fewer where a peer shakes hands and says nothing, until it answers", () => {
    const { clock, opened, letRunOut, answer } = createChannel();
    const atMs: number[] = [];
    const startMs = clock.monotonicMs();
    for (let calls = 0; calls < 60; calls += 1) {
      const before = opened.length;
      letRunOut();
      if (opened.length === before) continue;
      atMs.push(clock.monotonicMs() - startMs);
      opened.at(-1)?.shakeHands();
    }
    const gaps = atMs.slice(1).map((ms, index) => ms - (atMs[index] ?? 0));

    expect(gaps.slice(0, 4)).toEqual([2_250, 4_500, 8_250, 8_250]);
    answer();
    clock.advance(1_250);
    letRunOut();
    const { length } = opened;
    letRunOut();
    expect(opened.length).toBe(length + 1);
  });
});

describe("an answer on another channel", () => {
  it("has a channel dialled on which that peer is silent, and says nothing of other peers", () => {
    const { clock, channel, opened, letRunOut } = createChannel();
    letRunOut("a");
    channel.recordResponseElsewhere("b", clock.monotonicMs());
    expect(opened.length).toBe(1);

    channel.recordResponseElsewhere("a", clock.monotonicMs());
    expect(opened.length).toBe(2);
  });

  it("counts only where it was asked for after the silence began", () => {
    const { clock, channel, opened, letRunOut } = createChannel();
    letRunOut();
    channel.recordResponseElsewhere("a", clock.monotonicMs() - 1);

    expect(opened.length).toBe(1);
  });

  it("has a channel dialled every two seconds at most", () => {
    const { clock, channel, opened, letRunOut } = createChannel();
    const atMs: number[] = [];
    for (let rounds = 0; rounds < 40; rounds += 1) {
      const before = opened.length;
      letRunOut();
      channel.recordResponseElsewhere("a", clock.monotonicMs());
      if (opened.length === before) continue;
      atMs.push(clock.monotonicMs());
      opened.at(-1)?.shakeHands();
    }
    const gaps = atMs.slice(1).map((ms, index) => ms - (atMs[index] ?? 0));

    expect(gaps.slice(0, 2)).toEqual([2_250, 4_500]);
  });

  it("is told to whoever listens, with the peer that gave it", () => {
    const { answer, letRunOut, answered } = createChannel();
    answer(null, "a");
    answer(failure(Code.UNAVAILABLE), "b");
    letRunOut("c");

    expect(answered).toEqual(["a"]);
  });
});

describe("a channel beside one that was found dead", () => {
  it("is dialled again where it was in use and has heard nothing since", () => {
    const { clock, channel, opened, answer } = createChannel();
    answer();
    clock.advance(1);
    channel.redialIfSilentSince(clock.monotonicMs());

    expect(opened.length).toBe(2);
  });

  it("is left alone where it was answered on since, or never used", () => {
    const { clock, channel, opened, answer } = createChannel();
    channel.redialIfSilentSince(clock.monotonicMs());
    answer();
    channel.redialIfSilentSince(clock.monotonicMs());

    expect(opened.length).toBe(1);
  });
});
