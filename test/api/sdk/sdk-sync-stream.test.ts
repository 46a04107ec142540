// The SDK's Syncs at a real authority (P-126 to P-129).

import { setImmediate } from "node:timers/promises";

import { createMemoryStore } from "#server/store/memory/memory-store.ts";
import type { Store } from "#server/store/store.ts";
import type { SessionClientOptions } from "@coatcheck/client";
import { StreamSyncsResponse } from "@coatcheck/proto";
import { status } from "@grpc/grpc-js";
import { describe, expect, it } from "vitest";

import { instanceOfSyncStream, SteppedSdk } from "../../kit/clients/stepped-sdk.ts";
import { callersSection, keyedCaller, newServiceKey } from "../../kit/deployment/callers.ts";
import type { Instance, InstanceOptions } from "../../kit/deployment/deployment.ts";
import { PRODUCTION_TIMING } from "../../kit/deployment/timing.ts";
import { deployment } from "../../kit/deployment/vitest.ts";
import { boundStore } from "../../kit/store/wrapped-store.ts";
import { eventually } from "../../kit/time/eventually.ts";
import { SyncRelay } from "./sync-relay.ts";

const L_MS = PRODUCTION_TIMING.authority.maxStalenessMs;

async function startAuthority(options: InstanceOptions = {}): Promise<Instance> {
  const watch = { pullIntervalMs: 5, syncPullSpacingMs: 1 };
  return await deployment.startAuthority({
    maxStalenessMs: L_MS,
    watch,
    drainReconnectMs: 50,
    ...options,
  });
}

async function connect(target: string, options?: Partial<SessionClientOptions>) {
  return await deployment.use(new SteppedSdk(target, options)).start();
}

async function startRelayed(mode: SyncRelay["mode"], options?: Partial<SessionClientOptions>) {
  const { api } = await startAuthority();
  const relay = await deployment.use(new SyncRelay()).start(api.revocations);
  relay.mode = mode;
  return { api, relay, sdk: await connect(relay.address, options) };
}

/** Sends Syncs until one is a renewal, and returns the stream that carried it. */
async function untilRenewing({ sdk, relay }: { sdk: SteppedSdk; relay: SyncRelay }) {
  for (let syncs = 0; relay.takeForms().at(-1) !== "renewal"; syncs += 1) {
    expect(syncs).toBeLessThan(10);
    await sdk.sync();
  }
  return await eventually(() => relay.syncStreams.at(-1));
}

async function startRenewing() {
  const parts = await startRelayed("forward");
  return { ...parts, stream: await untilRenewing(parts) };
}

describe("the SDK's Syncs", () => {
  it("start with a unary call, and continue as renewals on one stream (P-128)", async () => {
    const { sdk, relay } = await startRelayed("forward");

    await sdk.sync(10);

    const [first, ...routine] = relay.syncs.map(({ request }) => request);
    expect([first?.mayWait, routine.every(({ mayWait }) => mayWait)]).toEqual([false, true]);
    expect(routine.at(-1)).toMatchObject({ position: [], tenantIds: [], clientName: "" });
    expect(relay.takeForms().join(" ")).toMatch(/^(?:unary )+sync(?: renewal){6,}$/);
    expect(relay.syncStreams.filter(({ isOpen }) => isOpen)).toHaveLength(1);
    expect(sdk.client.status().partitions.every(({ leaseAgeMs }) => leaseAgeMs === 0)).toBe(true);
  });

  it("receive an event in a renewal, and then state only the partition that moved (P-127)", async () => {
    const { api, sdk, relay } = await startRenewing();
    relay.watchStreams[0]?.hold();
    const { token } = await api.create();
    const { revision } = await api.revoke({ target: { $case: "token", value: token } });

    await sdk.sync(3);

    expect(relay.syncs.map(({ request }) => request.position)).toEqual([[], [revision], []]);
    expect(sdk.client.status()).toMatchObject({ tombstones: 1, state: "fresh" });
  });

  it("are unary calls with `batching: false`", async () => {
    const { sdk, relay } = await startRelayed("forward", { batching: false });

    await sdk.sync(4);

    expect([new Set(relay.takeForms()), relay.syncStreams]).toEqual([new Set(["unary"]), []]);
  });

  it.each([
    ["does not implement", status.UNIMPLEMENTED],
    ["forbids", status.PERMISSION_DENIED],
    ["cannot route", status.UNAVAILABLE],
    ["buffers", "buffer"],
  ] as const)(
    "never fail while a proxy %s the stream, which is retried rarely",
    async (_, mode) => {
      const logged: string[] = [];
      const logger = { info: (line: string) => logged.push(line), warn: () => undefined };
      const parts = await startRelayed(mode, { logger });
      const { sdk, relay } = parts;

      await sdk.sync(28);

      expect(new Set(relay.takeForms())).toEqual(new Set(["unary"]));
      expect(sdk.client.status()).toMatchObject({ state: "fresh", lastFailure: undefined });
      // The attempts are 2, 4, 8 and 16 s apart.
      expect(relay.refusals + relay.syncStreams.length).toBe(4);
      expect(logged.filter((line) => line.includes("does not accept StreamSyncs"))).toHaveLength(1);
      relay.mode = "forward";
      await untilRenewing(parts);
      await eventually(() => relay.syncStreams.filter(({ isOpen }) => isOpen).length === 1);
    },
  );
});

describe("a Sync without a result (P-128)", () => {
  /** Sends a Sync whose result the relay holds back. */
  async function stall() {
    const parts = await startRenewing();
    parts.stream.hold();
    parts.sdk.sendSync();
    const result = await eventually(() => parts.stream.held?.[0]);
    return { ...parts, result };
  }

  it("times out, and the stream is replaced before the lease ends", async () => {
    const parts = await stall();
    const { sdk, relay, stream } = parts;

    await sdk.clock.advanceAsync(L_MS / 4);
    await sdk.sync();

    expect(relay.syncs).toMatchObject([{}, { form: "unary", request: { mayWait: false } }]);
    expect(sdk.client.status()).toMatchObject({ state: "fresh", counters: { syncFailures: 1 } });
    expect(await untilRenewing(parts)).not.toBe(stream);
    expect([stream.isOpen, sdk.syncFailures]).toEqual([false, 1]);
  });

  it("renews no lease with its late result (P-126)", async () => {
    const { sdk, relay, stream } = await stall();
    await sdk.clock.advanceAsync(L_MS / 4);
    const { partitions } = sdk.client.status();

    // The client half-closes a retiring stream, which proves that it has read the result.
    stream.held?.push(StreamSyncsResponse.create({ retiring: true }));
    stream.release();
    await eventually(() => !stream.isOpen);

    expect(sdk.client.status().partitions).toEqual(partitions);
    await sdk.sync();
    expect([relay.takeForms(), sdk.syncFailures]).toEqual([["renewal", "unary"], 1]);
  });

  it("half-closes its stream if the result says that the stream is retiring (P-128)", async () => {
    const { stream } = await stall();

    stream.held = stream.held?.map((response) => ({ ...response, retiring: true }));
    stream.release();
    await eventually(() => !stream.isOpen);

    expect(stream.wasCancelled).toBe(false);
  });

  it("does not time out if its result arrived while the process was busy", async () => {
    const { sdk, stream } = await stall();

    // The result leaves in the check phase of the event loop, and timers run before it is read.
    stream.release();
    await setImmediate();
    await new Promise((resolve) => {
      setTimeout(() => {
        sdk.clock.advance(L_MS / 4);
        resolve(undefined);
      });
      Atomics.wait(new Int32Array(new SharedArrayBuffer(4)), 0, 0, 20);
    });
    await eventually(() => sdk.client.status().syncAgeMs === 0 || sdk.syncFailures > 0);

    expect(sdk.syncFailures).toBe(0);
    expect(sdk.client.status().partitions[0]?.leaseAgeMs).toBe(L_MS / 4);
  });

  it("fails on a repeat of the previous result, which renews no lease (P-126)", async () => {
    const { sdk, stream, result } = await stall();
    stream.release();
    await eventually(() => sdk.client.status().syncAgeMs === 0);
    stream.hold();
    sdk.sendSync();
    const { partitions } = sdk.client.status();

    stream.call.write(result);
    await eventually(() => sdk.syncFailures === 1 && !stream.isOpen);

    expect(sdk.client.status().partitions).toEqual(partitions);
  });

  it("is repeated as a unary call if its stream breaks, and keeps its send time", async () => {
    const { sdk, relay, stream } = await stall();
    sdk.clock.advance(100);

    stream.call.emit("error", { code: status.UNAVAILABLE });
    await eventually(() => sdk.client.status().syncAgeMs === 0);

    expect([relay.takeForms(), sdk.syncFailures]).toEqual([["renewal", "unary"], 0]);
    expect(sdk.client.status().partitions[0]?.leaseAgeMs).toBe(100);
  });

  it("leaves no stream or timer behind when the client closes", async () => {
    const { sdk, relay } = await stall();

    await sdk.close();

    await eventually(() => [...relay.syncStreams, ...relay.watchStreams].every((s) => !s.isOpen));
    expect([sdk.clock.timerCount, relay.takeForms()]).toEqual([0, ["renewal"]]);
  });
});

describe("a Sync stream (P-128)", () => {
  async function startPair(maxStalenessMs: number) {
    let store: Store | undefined;
    const createStore: InstanceOptions["createStore"] = (options) => {
      store ??= deployment.use(createMemoryStore(options));
      return { ...boundStore(store), close: () => Promise.resolve() };
    };
    const options = { createStore, maxStalenessMs };
    const instances = [await startAuthority(options), await startAuthority(options)];
    const sdk = await connect(`ipv4:${instances.map(({ address }) => address).join(",")}`);
    const serving = await instanceOfSyncStream(sdk, instances);
    expect(serving).toBeDefined();
    return { sdk, serving, instances };
  }

  it("moves to another instance when it is old", async () => {
    const { sdk, serving, instances } = await startPair(30_000);
    const other = instances.filter((one) => one !== serving);

    // The turns let a new stream be confirmed before the next Sync, as on a real clock. Each Sync
    // ages the stream by 10 s, so these replace it three times.
    const before = other[0]?.stats().syncs ?? 0;
    for (let syncs = 0; syncs < 85; syncs += 1) {
      await sdk.sync();
      for (let turn = 0; turn < 20; turn += 1) await setImmediate();
    }

    expect(other[0]?.stats().syncs).toBeGreaterThan(before + 20);
    expect(sdk.syncFailures).toBe(0);
  });

  it("leaves a draining instance without a failed Sync", async () => {
    const { sdk, serving } = await startPair(L_MS);
    let isDrained = false;

    await Promise.all([
      serving?.drain().then(() => (isDrained = true)),
      eventually(() => sdk.sync().then(() => isDrained), { intervalMs: 0 }),
    ]);

    await sdk.sync(3);
    expect(sdk.client.status().state).toBe("fresh");
    expect(sdk.syncFailures).toBe(0);
  });

  it("that has just retired leaves no timer behind when the client closes", async () => {
    const { sdk, stream } = await startRenewing();
    stream.call.write(StreamSyncsResponse.create({ retiring: true }));
    await eventually(() => !stream.isOpen);

    await sdk.close();

    expect(sdk.clock.timerCount).toBe(0);
  });

  it("fails no Sync when the caller's tenants or its key change", async () => {
    let caller = keyedCaller("web", ["validator"], ["acme"]);
    const authority = await startAuthority({ configuration: callersSection([caller]) });
    const sdk = await connect(authority.address, { tenantIds: "*", serviceKey: () => caller.key });

    for (const change of [{ key: newServiceKey() }, { tenants: ["acme", "globex"] }]) {
      await sdk.sync(4);
      caller = { ...caller, ...change };
      authority.reconfigure(callersSection([caller]));
    }
    // The new coverage makes the client start over.
    sdk.sendSync();
    await eventually(
      () => {
        sdk.clock.advance(5);
        expect(sdk.client.status()).toMatchObject({ state: "fresh", coveredTenants: 2 });
        return true;
      },
      { timeoutMs: 15_000 },
    );

    expect(sdk.syncFailures).toBe(0);
  });
});

describe("a watch stream of the SDK", () => {
  it("is replaced if Syncs overtake it for L, and then delivers events again (P-129)", async () => {
    const { api, sdk, relay } = await startRenewing();
    relay.watchStreams[0]?.hold();

    for (let syncs = 0; syncs < 5; syncs += 1) {
      if (syncs <= 3) expect(relay.watchStreams).toHaveLength(1);
      await api.revokeSubject();
      await sdk.sync();
    }
    sdk.clock.advance(0);
    await eventually(() => relay.watchStreams[0]?.isOpen === false);

    const { tombstones } = sdk.client.status();
    await api.revoke({ target: { $case: "token", value: (await api.create()).token } });
    await eventually(() => sdk.client.status().tombstones > tombstones);
  });

  it("leaves a dead connection if Syncs overtake it for L (P-129)", async () => {
    const authority = await startAuthority();
    const proxy = await deployment.startProxy(authority);
    const sdk = await connect(authority.address, { watchTarget: proxy.address });
    proxy.blackholeExisting();

    for (let syncs = 0; syncs < 12; syncs += 1) {
      await authority.api.revokeSubject();
      await sdk.sync();
    }

    // Keepalive would need 30 s.
    await eventually(() => sdk.client.status().counters.streamsOpened > 1, { timeoutMs: 10_000 });
  });
});
