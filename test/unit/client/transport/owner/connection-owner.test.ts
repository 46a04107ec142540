import { setImmediate } from "node:timers/promises";

import { systemRandomness } from "#client/base/random.ts";
import {
  ConnectionOwner,
  type InstanceSurvey,
  type Role,
} from "#client/transport/owner/connection-owner.ts";
import { RedialingChannel } from "#client/transport/redialing-channel.ts";
import type { ScheduledChannel } from "#client/transport/scheduled-channel.ts";
import { connectivityState, Metadata, status as Code } from "@grpc/grpc-js";
import { describe, expect, it } from "vitest";

import { ManualClock } from "../../../../kit/time/manual-clock.ts";

const { IDLE, CONNECTING, READY, TRANSIENT_FAILURE, SHUTDOWN } = connectivityState;
const DEADLINE_MS = 750;

/** A grpc-js channel whose state the test controls. */
function fakeChannel() {
  let state = IDLE;
  let watcher: (() => void) | undefined;
  const pongs: (() => void)[] = [];
  async function moveTo(next: connectivityState) {
    state = next;
    watcher?.();
    watcher = undefined;
    await setImmediate();
  }
  return {
    ...{ moveTo, pongs, is: (other: connectivityState) => state === other },
    get isDialling() {
      return state === CONNECTING;
    },
    allowHolding: () => undefined,
    retry: () => undefined,
    close: () => moveTo(SHUTDOWN),
    ping: (_: string, onPong: () => void) => pongs.push(onPong),
    getConnectivityState: () => {
      // A real channel reconnects if it is queried after it was closed.
      expect(state).not.toBe(SHUTDOWN);
      return (state = state === IDLE ? CONNECTING : state);
    },
    watchConnectivityState: (_state: unknown, _deadline: unknown, run: () => void) =>
      (watcher = run),
  };
}

function createClient(hasSparePeers = false) {
  const clock = new ManualClock();
  const lost: Role[] = [];
  const moved: Role[] = [];
  const owner = new ConnectionOwner({
    ...{ clock, dialClock: clock, hasSparePeers, hasMetSeveralInstances: () => false },
    randomness: { ...systemRandomness, fraction: () => 0 },
    onReplaced: (role, cause) => (cause === "dead" ? lost : moved).push(role),
  });
  function add(role: Role) {
    const opened: ReturnType<typeof fakeChannel>[] = [];
    function open() {
      opened.push(Object.assign(fakeChannel(), { reopen: open }));
      return opened.at(-1) as unknown as ScheduledChannel;
    }
    function clientOf(each: unknown) {
      return each;
    }
    /** The results of the next health checks. Further ones find nothing. */
    const surveys: Partial<InstanceSurvey>[] = [];
    async function check(checked: ScheduledChannel) {
      await opened.find((each) => (each as unknown) === checked && each.isDialling)?.moveTo(READY);
      return { failing: [], healthy: [], isProxied: false, ...surveys.shift() };
    }
    const options = { owner, role, target: "t", open, clientOf, check };
    const channel = new RedialingChannel(open(), options);
    function timeOut(...peers: string[]) {
      for (const peer of peers) {
        const call = channel.call();
        clock.advance(DEADLINE_MS);
        call.recordTimeout(peer);
      }
    }
    function respond(peer = "a", code = Code.OK) {
      const error = Object.assign(new Error(), { code, details: "", metadata: new Metadata() });
      channel.call().recordEnd(peer, code === Code.OK ? null : error);
    }
    function closed() {
      return opened.map((each) => each.is(SHUTDOWN));
    }
    return { channel, opened, timeOut, respond, closed, surveys };
  }
  return {
    owner,
    clock,
    lost,
    moved,
    calls: add("calls"),
    watch: add("watch"),
    syncs: add("syncs"),
  };
}

describe("a channel", () => {
  it("is replaced after two consecutive timeouts, once its one candidate has connected", async () => {
    const { calls, lost } = createClient();
    calls.timeOut("a");
    expect(calls.closed()).toEqual([false]);
    calls.timeOut("a");
    expect(calls.closed()).toEqual([false, false]);
    calls.timeOut("a", "a", "a", "a");
    expect(calls.channel.client).toBe(calls.opened[0]);

    await calls.opened[1]?.moveTo(READY);

    expect([calls.closed(), lost]).toEqual([[true, false], ["calls"]]);
    expect(calls.channel.client).toBe(calls.opened[1]);
  });

  it("stays after one stall, however many calls time out", () => {
    const { clock, calls } = createClient();
    const sent = Array.from({ length: 100 }, () => calls.channel.call());
    clock.advance(DEADLINE_MS);
    for (const call of sent) call.recordTimeout("a");

    expect(calls.opened).toHaveLength(1);
  });

  it.each([
    ["a", Code.OK, 0],
    ["a", Code.INVALID_ARGUMENT, 0],
    ["a", Code.RESOURCE_EXHAUSTED, 0],
    ["a", Code.UNAVAILABLE, 1],
    ["a", Code.CANCELLED, 1],
    ["b", Code.OK, 1],
  ])("with %s's status %i between two timeouts of a has %i candidates", (peer, code, count) => {
    const { calls } = createClient();
    calls.timeOut("a");
    calls.respond(peer, code);
    calls.timeOut("a");

    expect(calls.opened).toHaveLength(1 + count);
  });

  it("counts a deadline that grpc-js noticed first", () => {
    const { calls } = createClient();
    calls.timeOut("a");
    calls.respond("a", Code.DEADLINE_EXCEEDED);

    expect(calls.opened).toHaveLength(2);
  });

  it.each([
    [199, 1],
    [200, 0],
  ])("whose ping takes %i ms has %i candidates", (pingMs, count) => {
    const { clock, calls } = createClient();
    calls.timeOut("a");
    clock.advance(pingMs);
    calls.opened[0]?.pongs[0]?.();
    calls.timeOut("a");

    expect(calls.opened).toHaveLength(1 + count);
  });

  it("is kept by slow pings only for a limited, growing time", async () => {
    const { clock, calls } = createClient();
    const seconds = [0, 0];
    for (const index of seconds.keys()) {
      Reflect.deleteProperty(calls.opened[index] ?? {}, "reopen");
      for (let second = 1; second < 60 && calls.opened.length === index + 1; second += 1) {
        calls.timeOut("a");
        clock.advance(250);
        calls.opened[index]?.pongs.pop()?.();
        seconds[index] = second;
      }
      await calls.opened[index + 1]?.moveTo(READY);
    }

    expect(seconds).toEqual([8, 14]);
  });

  it("needs no candidate while it has no connection", () => {
    const { calls } = createClient();
    calls.channel.connect();
    calls.timeOut("t", "t");

    expect(calls.opened).toHaveLength(1);
  });

  it("ignores timeouts on replaced connections", () => {
    const { calls } = createClient();
    const early = calls.channel.call();
    calls.channel.replace();
    early.recordTimeout("a");
    calls.timeOut("a");

    expect(calls.opened).toHaveLength(2);
  });

  it("closes its candidate after a response", () => {
    const { calls } = createClient();
    calls.timeOut("a", "a");
    calls.respond();

    expect(calls.closed()).toEqual([false, true]);
  });

  it("opens nothing once it is closed", () => {
    const { clock, calls } = createClient();
    calls.timeOut("a", "a");
    calls.channel.close();
    clock.advance(60_000);
    calls.timeOut("a");

    expect([calls.closed(), clock.timerCount]).toEqual([[true, true], 0]);
  });

  it.each([false, true])(
    "backs off from a slow peer, until it responds (Syncs: %s)",
    async (hasSyncs) => {
      const { calls, syncs } = createClient();
      Reflect.deleteProperty(calls.opened[0] ?? {}, "reopen");
      async function timeoutsUntilReplaced() {
        const { length } = calls.opened;
        let timeouts = 0;
        for (; calls.opened.length === length; timeouts += 1) {
          calls.timeOut("a");
          if (hasSyncs) syncs.respond();
        }
        Reflect.deleteProperty(calls.opened[length] ?? {}, "reopen");
        await calls.opened[length]?.moveTo(READY);
        return timeouts;
      }
      const counts = [];
      while (counts.length < 5) counts.push(await timeoutsUntilReplaced());
      calls.respond();
      counts.push(await timeoutsUntilReplaced());

      expect(counts).toEqual([hasSyncs ? 1 : 2, 3, 6, 11, 11, 3]);
    },
  );

  it.each([
    { hasSparePeers: true, hasResponse: false, channels: 2 },
    { hasSparePeers: true, hasResponse: true, channels: 1 },
    { hasSparePeers: false, hasResponse: false, channels: 1 },
  ])("adds the timeouts of two peers only with spare peers and no response: %o", (row) => {
    const { calls } = createClient(row.hasSparePeers);
    calls.timeOut("a");
    if (row.hasResponse) calls.respond("c");
    calls.timeOut("b");

    expect(calls.opened).toHaveLength(row.channels);
  });

  it.each([
    [READY, 1],
    [TRANSIENT_FAILURE, 0],
  ])("keeps its streams over a lookup that ends in state %i", async (state, used) => {
    const { clock, calls } = createClient();
    calls.respond();
    clock.advance(15_000);
    calls.respond();
    await calls.opened[1]?.moveTo(state);

    expect(calls.channel.client).toBe(calls.opened[used]);
    expect([calls.channel.generation, calls.closed()]).toEqual([0, [false, false]]);
    calls.channel.close();
    expect(calls.closed()).toEqual([true, true]);
  });
});

describe("a response to a Sync", () => {
  it("makes one timeout enough, if it is from the same peer and was requested later", () => {
    const { calls, syncs } = createClient();
    const earlier = syncs.channel.call();
    calls.timeOut("a");
    earlier.recordEnd("a", null);
    syncs.respond("b");
    syncs.respond("a", Code.UNAVAILABLE);
    expect(calls.opened).toHaveLength(1);

    syncs.respond("a");
    expect(calls.opened).toHaveLength(2);
  });

  it("replaces a connection that failed before the first call", async () => {
    const { calls, syncs } = createClient();
    calls.channel.connect();
    syncs.respond();
    await calls.opened[0]?.moveTo(TRANSIENT_FAILURE);
    syncs.respond();
    expect([calls.closed(), calls.channel.state]).toEqual([[true, false], "dialling"]);

    calls.respond();
    await calls.opened[1]?.moveTo(TRANSIENT_FAILURE);
    syncs.respond();
    expect(calls.opened).toHaveLength(2);
  });
});

it.each([
  ["unused", [false]],
  ["dialling", [false]],
  ["responding", [false]],
  ["preconnected", [true, false]],
  ["quiet", [false, false]],
])(
  "a dead Sync connection moves the stream, and leaves a %s channel as %o",
  async (use, closed) => {
    const { calls, syncs, lost } = createClient();
    if (use === "dialling" || use === "preconnected") calls.channel.connect();
    if (use === "preconnected") await calls.opened[0]?.moveTo(READY);
    if (use === "quiet") calls.respond();
    syncs.timeOut("a", "a");
    if (use === "responding") calls.respond();

    await syncs.opened[1]?.moveTo(READY);

    expect([calls.closed(), lost[0], lost.at(-1)]).toEqual([closed, "syncs", "watch"]);
  },
);

it.each([READY, TRANSIENT_FAILURE])(
  "dials the stream's new channel at once, if Sync replaces one in state %i",
  async (state) => {
    const { watch, syncs } = createClient();
    watch.channel.connect();
    await watch.opened[0]?.moveTo(state);
    syncs.timeOut("a", "a");

    await syncs.opened[1]?.moveTo(READY);

    expect(watch.opened.map((each) => each.isDialling)).toEqual([false, true]);
  },
);

it("keeps a connection that serves revocations until its replacement has connected", async () => {
  const { watch, syncs } = createClient();
  syncs.timeOut("a", "a");
  watch.respond();

  await syncs.opened[1]?.moveTo(READY);

  expect(watch.closed()).toEqual([false, false]);
});

it("dials a restarted instance at once when the next one stops, but not while both are down", () => {
  const { owner } = createClient();
  const attempts: string[] = [];
  for (const address of ["a", "a", "b", "a", "b", "a"]) {
    const failures: ((cause: unknown) => void)[] = [];
    owner.dial("syncs", address, {
      ...{ wasDropped: false, fail: () => undefined, resolveAgain: () => undefined },
      attempt: ({ onFailure }) => {
        attempts.push(address);
        failures.push(onFailure);
        return () => undefined;
      },
    });
    failures[0]?.("refused");
  }

  expect(attempts).toEqual(["a", "b", "a"]);
});

describe("a channel that has left an instance without the store", () => {
  async function eject() {
    const client = createClient();
    const { owner, clock, calls } = client;
    async function wait(ms: number) {
      clock.advance(ms);
      await setImmediate();
      await setImmediate();
    }
    calls.surveys.push({ failing: ["1"], healthy: ["b"] }, { healthy: ["b"] });
    const search = owner.suspect("calls");
    await setImmediate();
    clock.advance(0);
    await search;
    await setImmediate();
    await setImmediate();
    expect([calls.closed(), client.moved]).toEqual([[true, false], ["calls"]]);
    return { ...client, wait };
  }

  it("starts no search during the pause, and has the other channels checked", async () => {
    const { owner, clock } = await eject();
    expect([owner.suspect("calls"), owner.recentOutcome("calls")]).toEqual([undefined, "moved"]);
    expect(owner.recentOutcome("syncs")).toBe("stayed");
    clock.advance(1_000);
    expect(owner.recentOutcome("calls")).toBeUndefined();
  });

  it("returns to all addresses once none is failing, and checks them less often until then", async () => {
    const { calls, moved, wait } = await eject();
    calls.surveys.push({ failing: ["1"] });
    for (const ms of [2_000, 1_000, 3_999]) await wait(ms);
    expect(calls.closed()).toEqual([true, false, true]);
    for (const ms of [1, 1_000, 60_000]) await wait(ms);
    expect([calls.closed(), moved]).toEqual([
      [true, true, true, false],
      ["calls", "calls"],
    ]);
  });

  it("returns to all addresses at once if its connection closes, and may search again", async () => {
    const { owner, calls } = await eject();
    await calls.opened[1]?.moveTo(IDLE);
    expect([calls.closed(), owner.recentOutcome("calls")]).toEqual([
      [true, true, false],
      undefined,
    ]);
  });

  it.each(["replace", "close"] as const)("dials nothing further after %s", async (method) => {
    const { calls, clock } = await eject();
    calls.channel[method]();
    const { length } = calls.opened;
    clock.advance(60_000);
    expect(calls.opened).toHaveLength(length);
  });

  it("discards a trial if the channel was replaced meanwhile", async () => {
    const { calls, wait } = await eject();
    await wait(2_000);
    calls.channel.replace();
    await wait(1_000);
    expect(calls.closed()).toEqual([true, true, true, false]);
  });
});
