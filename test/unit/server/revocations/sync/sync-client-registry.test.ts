import { clientKey } from "#server/revocations/stream/watcher-types.ts";
import {
  SyncClientRegistry,
  type SyncReport,
} from "#server/revocations/sync/sync-client-registry.ts";
import { beforeEach, describe, expect, it } from "vitest";

import { ManualClock } from "../../../../kit/time/manual-clock.ts";

let clock: ManualClock;
let streaming: Set<string>;
let registry: SyncClientRegistry;

beforeEach(() => {
  clock = new ManualClock();
  streaming = new Set();
  registry = new SyncClientRegistry(clock, (key) => streaming.has(key));
});

function report(instanceId: string, overrides: Partial<SyncReport> = {}, caller = "a"): SyncReport {
  return {
    identity: { caller, clientName: "orders", instanceId, sdkVersion: "1.0.0" },
    position: [],
    staleAllowed: false,
    staleAccepts: 0,
    ...overrides,
  };
}

/** Sends Syncs from one caller under `count` instance names. */
function flood(count: number, caller = "a"): void {
  for (let index = 0; index < count; index += 1) {
    registry.record(report(`i${index}`, {}, caller));
  }
}

function names(caller = "a"): Set<string> {
  const callerClients = registry.list().filter(({ identity }) => identity.caller === caller);
  return new Set(callerClients.map(({ identity }) => identity.instanceId));
}

describe("recently synced clients", () => {
  it("have one entry per process, with its total of stale accepts and its last Sync", () => {
    registry.record(report("a", { staleAccepts: 2 }));
    clock.advance(1_000);
    registry.record(report("a", { staleAccepts: 3, staleAllowed: true }));
    clock.advance(500);

    expect(registry.list()).toEqual([
      { ...report("a", { staleAccepts: 5, staleAllowed: true }), lastSyncAgeMs: 500 },
    ]);
  });

  it("have a total of stale accepts that saturates at the largest safe integer", () => {
    for (let count = 0; count < 3; count += 1) {
      registry.record(report("a", { staleAccepts: Number.MAX_SAFE_INTEGER }));
    }

    expect(registry.list()).toMatchObject([{ staleAccepts: Number.MAX_SAFE_INTEGER }]);
  });

  it("expire as new clients sync, even if they are never listed", () => {
    registry.record(report("gone", { staleAccepts: 2 }));
    clock.advance(60_001);

    registry.record(report("new"));
    registry.record(report("gone"));

    expect(registry.list().map(({ staleAccepts }) => staleAccepts)).toEqual([0, 0]);
  });

  it("expire after a minute without a Sync, and not before", () => {
    registry.record(report("a"));
    clock.advance(1);
    registry.record(report("b"));

    clock.advance(59_999);
    expect(registry.list()).toHaveLength(2);
    clock.advance(1);
    expect(registry.list()).toMatchObject([{ identity: { instanceId: "b" } }]);
  });

  it("are limited to 5,000 per caller, evicting the least recently synced", () => {
    flood(5000);
    registry.record(report("i0"));
    registry.record(report("one more"));

    const left = names();
    expect(left.size).toBe(5000);
    expect([left.has("i0"), left.has("i1"), left.has("one more")]).toEqual([true, false, true]);
  });

  it("of one caller are not evicted by another caller's flood", () => {
    flood(3, "genuine");
    for (const caller of ["b", "c", "d", "e", "f"]) flood(5000, caller);

    expect(names("genuine").size).toBe(3);
    expect(registry.list()).toHaveLength(10_000);
  });

  it("with a stream are evicted last", () => {
    registry.record(report("genuine"));
    streaming.add(clientKey(report("genuine").identity));
    flood(6000);

    expect(names().has("genuine")).toBe(true);
    expect(names().size).toBe(5000);
  });

  it("are limited even if every one has a stream, with few checks for each eviction", () => {
    let checks = 0;
    registry = new SyncClientRegistry(clock, () => ++checks > 0);
    flood(5100);

    expect(checks).toBe(100 * 32);
    expect(names().size).toBe(5000);
    expect(names().has("i0")).toBe(false);
  });
});
