// Tests the propagation level that a revocation has reached when the call returns (I13).

import type { Authority, AuthorityOptions } from "#server/authority/authority.ts";
import { PropagationWaiter } from "#server/rpc/common/propagation.ts";
import type { Store } from "#server/store/store.ts";
import { Propagation, RevokeAllSessionsRequest, ValidationOutcome } from "@coatcheck/proto";
import { describe, expect, it, vi } from "vitest";

import { type SessionApi, invoke } from "../../kit/clients/session-api.ts";
import { deployment } from "../../kit/deployment/vitest.ts";
import { boundStore, storeUnderTest } from "../../kit/store/wrapped-store.ts";
import { eventually } from "../../kit/time/eventually.ts";
import { ManualClock } from "../../kit/time/manual-clock.ts";

async function start(
  overrides: Partial<Store> = {},
  options: AuthorityOptions = {},
): Promise<{ readonly authority: Authority; readonly api: SessionApi }> {
  const authority = await deployment.startAuthority({
    createStore: (storeOptions) => ({
      ...boundStore(storeUnderTest.create(storeOptions)),
      ...overrides,
    }),
    ...options,
  });
  const { api } = authority;
  return { authority, api };
}

async function revoke(
  api: SessionApi,
  propagation: Propagation,
  token?: string,
): Promise<Awaited<ReturnType<SessionApi["revoke"]>>> {
  const value = token ?? (await api.create()).token;
  return await api.revoke({ target: { $case: "token", value }, propagation });
}

/** A store whose replicas never confirm. */
const SLOW: Partial<Store> = {
  replicate: async (_revisions, withinMs) =>
    await new Promise((resolve) => {
      setTimeout(resolve, withinMs, "pending").unref();
    }),
};

describe("EVERYWHERE", () => {
  it("returns once no cache can hold an earlier lease", async () => {
    const { api } = await start({}, { maxStalenessMs: 1_000 });
    const { token } = await api.create();
    const startedAtMs = performance.now();

    const revoked = await revoke(api, Propagation.EVERYWHERE, token);

    expect(revoked.achieved).toBe(Propagation.EVERYWHERE);
    expect(revoked.effectiveWithin).toEqual({ seconds: 0n, nanos: 0 });
    expect(performance.now() - startedAtMs).toBeGreaterThan(1_000);
    expect((await api.validate(token)).outcome).toBe(ValidationOutcome.REVOKED);
  });

  it("is reached through the SDK, even if a deposed primary may keep responding for seconds", async () => {
    const { authority } = await start(
      { stalePrimaryWindowMs: () => 2_500 },
      { maxStalenessMs: 1_000 },
    );
    const service = deployment.sdk(authority);
    await service.ready();
    const { token } = await service.create({ subject: "ada" });

    expect(await service.revoke({ token }, { propagation: "everywhere" })).toMatchObject({
      achieved: "everywhere",
      effectiveWithinMs: 0,
    });
  });

  it("is reached even if a timer fires slightly early", async () => {
    const { api } = await start({}, { maxStalenessMs: 1_000 });

    const revoked = await Promise.all(
      Array.from({ length: 50 }, async () => await revoke(api, Propagation.EVERYWHERE)),
    );

    expect(new Set(revoked.map(({ achieved }) => achieved))).toEqual(
      new Set([Propagation.EVERYWHERE]),
    );
  });

  it("waits for all partitions when all sessions are revoked", async () => {
    const { api } = await start({}, { maxStalenessMs: 1_000 });
    const revokeAll = api.admin.revokeAllSessions.bind(api.admin);

    const revoked = await invoke(
      revokeAll,
      RevokeAllSessionsRequest.create({
        confirm: "revoke all sessions",
        propagation: Propagation.EVERYWHERE,
      }),
    );

    expect(revoked.achieved).toBe(Propagation.EVERYWHERE);
  });

  it("is never reported if a deposed primary may keep responding indefinitely", async () => {
    const { api } = await start(
      { stalePrimaryWindowMs: () => Infinity },
      { maxStalenessMs: 1_000 },
    );

    expect(await revoke(api, Propagation.EVERYWHERE)).toMatchObject({
      achieved: Propagation.COMMITTED,
      effectiveWithin: undefined,
    });
  });

  it("is not reached through a bound that only appeared during the wait, P-123", async () => {
    let replacedForMs = Infinity;
    function replicate(): Promise<"alone"> {
      replacedForMs = 0;
      return Promise.resolve("alone");
    }
    const { api } = await start(
      { stalePrimaryWindowMs: () => replacedForMs, replicate },
      { maxStalenessMs: 1_000 },
    );

    expect(await revoke(api, Propagation.EVERYWHERE)).toMatchObject({
      achieved: Propagation.COMMITTED,
      effectiveWithin: undefined,
    });
  });

  it("is never reported if the store failed over during the wait for leases", async () => {
    const results = ["replicated", "pending"] as const;
    let callCount = 0;
    const { api } = await start(
      { replicate: () => Promise.resolve(results[callCount++] ?? "pending") },
      { maxStalenessMs: 1_000 },
    );

    expect((await revoke(api, Propagation.EVERYWHERE)).achieved).toBe(Propagation.COMMITTED);
  });

  it("is never reported if store replicas lack the revocation, but the call still waits for leases", async () => {
    const { api } = await start(
      { replicate: () => Promise.resolve("pending") },
      { maxStalenessMs: 1_000 },
    );

    expect(await revoke(api, Propagation.EVERYWHERE)).toMatchObject({
      achieved: Propagation.COMMITTED,
      effectiveWithin: { seconds: 0n, nanos: 0 },
    });
  });
});

describe("REPLICATED", () => {
  it.each([
    ["replicated", Propagation.REPLICATED],
    ["pending", Propagation.COMMITTED],
    ["alone", Propagation.COMMITTED],
  ] as const)(
    "is reported according to the store's replication result: %s",
    async (replication, achieved) => {
      const { api } = await start({ replicate: () => Promise.resolve(replication) });

      const revoked = await revoke(api, Propagation.REPLICATED);

      expect(revoked.achieved).toBe(achieved);
    },
  );

  it("is awaited again by a retry", async () => {
    let replication: "pending" | "replicated" = "pending";
    const { api } = await start({ replicate: () => Promise.resolve(replication) });
    const { token } = await api.create();
    const request = {
      target: { $case: "token", value: token } as const,
      propagation: Propagation.REPLICATED,
      requestId: "a-request",
    };
    const first = await api.revoke(request);

    replication = "replicated";
    const second = await api.revoke(request);

    expect([first.achieved, second.achieved]).toEqual([
      Propagation.COMMITTED,
      Propagation.REPLICATED,
    ]);
    expect(second.revision).toEqual(first.revision);
  });
});

describe("a revocation that waits", () => {
  it("limits its wait by its caller's deadline, and returns the remaining wait", async () => {
    const replicate = vi.fn<Store["replicate"]>().mockResolvedValue("pending");
    const { api } = await start({ replicate }, { maxStalenessMs: 10_000 });
    const { token } = await api.create();

    // Without a deadline, the wait for replicas would be 10 s.
    const revoked = await api.revoke(
      { target: { $case: "token", value: token }, propagation: Propagation.REPLICATED },
      { deadline: Date.now() + 9_000 },
    );

    expect(replicate.mock.lastCall?.[1]).toBeLessThan(9_000);
    expect(revoked.achieved).toBe(Propagation.COMMITTED);
    expect(revoked.effectiveWithin?.seconds).toBeGreaterThan(0n);
  });

  // An instance times this wait by the real clock, and leaves the response only 100 ms.
  it("returns before its caller's deadline, with the remaining wait", async () => {
    const clock = new ManualClock();
    const waiter = new PropagationWaiter({
      store: { replicate: () => new Promise(() => undefined), stalePrimaryWindowMs: () => 0 },
      clock,
      waitingMax: 1,
    });

    const waiting = waiter.waitFor(
      Propagation.EVERYWHERE,
      { revisions: [], leaseMaxMs: 10_000 },
      { leave: () => undefined, leftMs: () => 3_000 },
    );
    await clock.advanceAsync(2_950);

    expect(await Promise.race([waiting, Promise.resolve("waiting")])).toMatchObject({
      achieved: Propagation.COMMITTED,
      effectiveWithin: { seconds: 7n },
    });
  });

  it("does not count towards the concurrency limit", async () => {
    const { authority, api } = await start(SLOW, { limits: { callsPerCallerMax: 1 } });
    const waiting: ReturnType<typeof revoke>[] = [];

    for (let call = 0; call < 8; call += 1) {
      const { token } = await api.create();
      waiting.push(revoke(api, Propagation.REPLICATED, token));
      await eventually(
        async () => (await api.validate(token)).outcome === ValidationOutcome.REVOKED,
      );
    }
    await authority.drain();

    for (const { achieved } of await Promise.all(waiting)) {
      expect(achieved).toBe(Propagation.COMMITTED);
    }
  });

  it("returns when the server stops", async () => {
    const { authority, api } = await start(SLOW);
    const { token } = await api.create();
    const waiting = revoke(api, Propagation.REPLICATED, token);
    await eventually(async () => (await api.validate(token)).outcome === ValidationOutcome.REVOKED);

    await authority.drain();

    expect((await waiting).achieved).toBe(Propagation.COMMITTED);
  });
});
