// StreamSyncs as a plain gRPC client sees it (P-126, P-127).

import type { AuthorityOptions } from "#server/authority/create-authority.ts";
import { createMemoryStore, type MemoryStore } from "#server/store/memory/memory-store.ts";
import {
  ListWatchersRequest,
  ResetReason,
  type Revision,
  SetIncidentModeRequest,
  type SyncRevocationsRequest,
  SyncRevocationsResponse,
} from "@coatcheck/proto";
import { describe, expect, it } from "vitest";

import { invoke } from "../../kit/clients/session-api.ts";
import { TestSyncStream } from "../../kit/clients/sync-stream.ts";
import { callersSection, keyedCaller } from "../../kit/deployment/callers.ts";
import { PRODUCTION_TIMING } from "../../kit/deployment/timing.ts";
import { deployment } from "../../kit/deployment/vitest.ts";
import { boundStore } from "../../kit/store/wrapped-store.ts";
import { eventually } from "../../kit/time/eventually.ts";
import { PacedClock } from "../../kit/time/paced-clock.ts";
import { WatchAuthority } from "./watch-client.ts";

const ALL = 0xff_ff;
const SECOND = { seconds: 1n, nanos: 0 };

function allBut(partition: number): number {
  return ALL ^ (1 << partition);
}

/** Starts an authority, and a stream whose first item has stated the position of every head. */
async function start(options: AuthorityOptions = {}, first: Partial<SyncRevocationsRequest> = {}) {
  const faults = { frozen: new Set<number>(), deploymentId: undefined as string | undefined };
  let store!: MemoryStore;
  const clock = deployment.use(new PacedClock());
  const authority = await deployment.startAuthority({
    ...options,
    clock,
    createStore: (defaults) => {
      store = createMemoryStore(defaults);
      return {
        ...boundStore(store),
        deploymentId: async () => faults.deploymentId ?? (await store.deploymentId()),
        log: {
          onNotification: () => () => undefined,
          pull: (partition, ...rest) =>
            faults.frozen.has(partition)
              ? new Promise(() => undefined)
              : store.log.pull(partition, ...rest),
          pullHistory: (...request) => store.log.pullHistory(...request),
        },
      };
    },
  });
  const { api } = authority;
  const { heads, deploymentId } = await api.sync();
  const complete = { position: heads, deploymentId, clientName: "orders", ...first };
  const stream = new TestSyncStream(api);
  await eventually(() => stream.responses.length > 0);
  const response = await stream.send("sync", complete);
  const server = new WatchAuthority(authority, store);
  return { server, api, clock, faults, stream, complete, response };
}

function partitionsOf(revisions: readonly Revision[]): number[] {
  return revisions.map(({ partition }) => partition);
}

describe("a complete Sync on a stream (P-126)", () => {
  it("follows the confirmation, and has the result of the unary call", async () => {
    const { server, api, stream, complete } = await start();
    await server.revoke(3);

    const response = await stream.send("sync", complete);

    expect(stream.responses[0]).toMatchObject({ items: [], retiring: false });
    expect(response).toEqual(await api.sync(complete));
    expect(response).toMatchObject({ events: [{ eventId: "event-1" }], unchangedPartitions: 0 });
    expect(response.heads).toHaveLength(16);
  });

  it("is served while its instance drains, until the client half-closes", async () => {
    const { server, stream } = await start();
    let last: Promise<SyncRevocationsResponse> | undefined;
    stream.call.once("data", () => {
      last = stream.send("renewal", { mayWait: true });
      stream.call.end();
    });

    await server.authority.drain();

    expect(stream.responses.at(-1)?.retiring).toBe(true);
    expect((await last)?.unchangedPartitions).toBe(ALL);
    expect(await stream.ended).toBe("OK");
  });
});

describe.each([false, true])("a renewal with may_wait %s (P-127)", (mayWait) => {
  it("states only the bits, the bound, the keys and advice if nothing has changed", async () => {
    const { stream, response } = await start();
    const { maxStaleness, delegationKeys } = response;

    const renewed = await stream.send("renewal", { mayWait });

    expect({ ...renewed, nextSyncMs: 0 }).toEqual(
      SyncRevocationsResponse.create({ unchangedPartitions: ALL, maxStaleness, delegationKeys }),
    );
    expect(delegationKeys).toHaveLength(1);
    expect(renewed.nextSyncMs !== 0).toBe(mayWait);
  });

  it("returns an event until the client states a position after it (P-101)", async () => {
    const { server, stream } = await start();
    const eventId = await server.revoke(3);

    const first = await stream.send("renewal", { mayWait });

    expect(first).toMatchObject({ events: [{ eventId }], unchangedPartitions: allBut(3) });
    expect([partitionsOf(first.heads), first.ranges.length]).toEqual([[3], 1]);
    expect((await stream.send("renewal", { mayWait })).events).toEqual(first.events);
    for (const position of [first.heads, []]) {
      expect((await stream.send("renewal", { mayWait, position })).unchangedPartitions).toBe(ALL);
    }
  });

  it("keeps the tenants of the complete Sync, whatever it names", async () => {
    const { server, stream } = await start({}, { tenantIds: ["acme"] });
    await server.revoke(3, { tenantId: "globex" });

    const response = await stream.send("renewal", { mayWait, tenantIds: ["globex"] });

    expect(response).toMatchObject({ events: [], unchangedPartitions: allBut(3) });
    expect(response.ranges).toMatchObject([{ through: response.heads[0] }]);
  });

  it("resets a position that a failover has lost", async () => {
    const { server, stream } = await start();
    await server.revoke(3);
    await stream.send("renewal", { position: (await stream.send("renewal")).heads });
    server.store.control.openGeneration(3, { lostEvents: 1 });
    await server.revoke(3);

    expect(await stream.send("renewal", { mayWait })).toMatchObject({
      resets: [{ reason: ResetReason.HISTORY_FORKED }],
      unchangedPartitions: allBut(3),
    });
  });

  it("confirms nothing about a partition in which the client is ahead", async () => {
    const { stream, complete } = await start();
    const position = complete.position.slice(3, 4).map((head) => ({ ...head, sequence: 9n }));

    expect(await stream.send("renewal", { mayWait, position })).toMatchObject({
      heads: [],
      unchangedPartitions: allBut(3),
    });
  });

  it("omits only a frozen partition (F-17)", async () => {
    const { server, stream, faults } = await start(PRODUCTION_TIMING.authority);
    faults.frozen.add(3);
    const eventId = await server.revoke(4);

    expect(await stream.send("renewal", { mayWait })).toMatchObject({
      events: [{ eventId }],
      heads: [{ partition: 4 }],
      unchangedPartitions: allBut(3) & allBut(4),
    });
  });

  it("fails if every partition is frozen", async () => {
    const { stream, faults } = await start(PRODUCTION_TIMING.authority);
    for (let partition = 0; partition < 16; partition += 1) faults.frozen.add(partition);

    expect((await stream.refusal("renewal", { mayWait })).reason).toBe("STORE_UNAVAILABLE");
  });

  it.each([
    { mode: { maxStaleness: SECOND }, granted: SECOND },
    { mode: { stopCaching: true }, granted: { seconds: 0n, nanos: 0 } },
  ])("grants the bound of the incident mode $mode", async ({ mode, granted }) => {
    const { api, stream } = await start();
    const request = SetIncidentModeRequest.create({ ...mode, lasts: { seconds: 60n, nanos: 0 } });
    await invoke(api.admin.setIncidentMode.bind(api.admin), request);

    expect((await stream.send("renewal", { mayWait })).maxStaleness).toEqual(granted);
  });

  it("is listed under the names and the whole position of the client", async () => {
    const { api, stream, complete } = await start();

    await stream.send("renewal", { mayWait, staleAllowed: true, staleAccepts: 2n });

    const list = api.admin.listWatchers.bind(api.admin);
    const { watchers } = await invoke(list, ListWatchersRequest.create());
    expect(watchers.map(({ clientName }) => clientName)).toEqual(["orders", "test"]);
    expect(watchers[0]).toMatchObject({ staleAllowed: true, staleAccepts: 2n, lagEvents: 0n });
    expect(new Set(watchers[0]?.position)).toEqual(new Set(complete.position));
  });
});

describe("a renewal fails alone (P-127)", () => {
  const OUT_OF_SEQUENCE = { reason: "INVALID_FIELD", metadata: { field: "items.renewal" } };

  it("as the first item of a stream, whatever other streams have sent", async () => {
    const { api, complete } = await start();

    expect(await new TestSyncStream(api).refusal("renewal", complete)).toMatchObject(
      OUT_OF_SEQUENCE,
    );
  });

  it("if it skips an id", async () => {
    const { stream } = await start();
    stream.lastId += 1;

    expect(await stream.refusal("renewal")).toMatchObject(OUT_OF_SEQUENCE);
  });

  it("if the previous item has no result yet", async () => {
    const { stream, faults } = await start(PRODUCTION_TIMING.authority);
    faults.frozen.add(3);

    const [, second] = await Promise.all([stream.send("renewal"), stream.refusal("renewal")]);

    expect(second).toMatchObject(OUT_OF_SEQUENCE);
  });

  it.each(["sync", "renewal"] as const)(
    "after a failed %s, until a complete Sync",
    async (form) => {
      const { stream, complete } = await start();
      const position = complete.position.map((head) => ({ ...head, partition: 16 }));

      expect((await stream.refusal(form, { ...complete, position })).reason).toBe("INVALID_FIELD");
      expect(await stream.refusal("renewal")).toMatchObject(OUT_OF_SEQUENCE);
      await stream.send("sync", complete);
      expect((await stream.send("renewal")).unchangedPartitions).toBe(ALL);
    },
  );

  it("if the deployment has changed", async () => {
    const { stream, faults } = await start();
    faults.deploymentId = "another";

    expect((await stream.refusal("renewal")).reason).toBe("WRONG_DEPLOYMENT");
  });
});

describe("a renewal after a reload (P-127, S-28)", () => {
  const caller = keyedCaller("reader", ["validator"], ["acme", "globex"]);

  async function reloadAfterSync(tenantIds: string[], change: Partial<typeof caller>) {
    const authority = await deployment.startAuthority({ configuration: callersSection([caller]) });
    const stream = new TestSyncStream(deployment.api(authority, { serviceKey: caller.key }));
    await stream.send("sync", { tenantIds });
    authority.reconfigure(callersSection([{ ...caller, ...change }]));
    return stream;
  }

  it.each([
    { requested: [], tenants: ["acme"], reason: "DRAINING" },
    { requested: [], tenants: ["acme", "globex", "initech"], reason: "DRAINING" },
    { requested: ["globex"], tenants: ["acme"], reason: "CALLER_NOT_ALLOWED" },
  ])("for $requested fails if the caller now has $tenants", async (row) => {
    const stream = await reloadAfterSync(row.requested, { tenants: row.tenants });

    expect((await stream.refusal("renewal", { tenantIds: ["acme"] })).reason).toBe(row.reason);
    expect((await stream.send("sync")).coverage?.tenantIds).toEqual(row.tenants);
  });

  it("succeeds if the caller keeps the requested tenants", async () => {
    const stream = await reloadAfterSync(["acme"], { tenants: ["acme"] });

    expect((await stream.send("renewal")).heads).toHaveLength(16);
  });

  it("fails if the caller has lost its role", async () => {
    const stream = await reloadAfterSync(["acme"], { roles: ["issuer"] });

    expect((await stream.refusal("renewal")).reason).toBe("CALLER_NOT_ALLOWED");
  });
});

describe("may_wait (P-40)", () => {
  // The poll is slow, but within a fifteenth of the bound.
  const SLOW_POLL = { maxStalenessMs: 60_000, watch: { pullIntervalMs: 2_000 } };

  it("waits for the poll, unless the timeout is short or an incident lowers the bound", async () => {
    const { api, clock, stream } = await start(SLOW_POLL);
    /** Returns the ms until the result of a renewal that is sent directly after a poll. */
    async function msAfterPoll(mayWait: boolean, timeoutMs = 0): Promise<number> {
      const startMs = clock.monotonicMs();
      await stream.send("renewal", { mayWait }, timeoutMs);
      return clock.monotonicMs() - startMs;
    }
    await stream.send("renewal", { mayWait: true });

    expect(await msAfterPoll(true, 15_000)).toBeGreaterThan(1_000);
    expect(await msAfterPoll(false)).toBeLessThan(1_000);
    expect(await msAfterPoll(true, 5_000)).toBeLessThan(1_000);
    const incident = { maxStaleness: { seconds: 20n }, lasts: { seconds: 60n } };
    await invoke(
      api.admin.setIncidentMode.bind(api.admin),
      SetIncidentModeRequest.create(incident),
    );
    await eventually(async () => (await api.sync()).maxStaleness?.seconds === 20n);
    expect(await msAfterPoll(true)).toBeLessThan(1_000);
  });
});
