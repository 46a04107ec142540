import { DEFAULT_POLICY } from "#server/session/policy.ts";
import { mintSessionId } from "#server/session/token.ts";
import type { IdempotentRequest } from "#server/store/commands/common.ts";
import {
  createMemoryStore,
  type MemoryStore,
  type MemoryStoreOptions,
} from "#server/store/memory/memory-store.ts";
import { StoreFullError, StoreUnavailableError } from "#server/store/store-error.ts";
import { afterEach, describe, expect, it } from "vitest";

import { ManualClock } from "../../../../kit/time/manual-clock.ts";
import { CAUSE, createCommand, PARTITION } from "./commands.ts";

const stores: MemoryStore[] = [];

function open(options: Partial<MemoryStoreOptions> = {}): {
  readonly store: MemoryStore;
  readonly clock: ManualClock;
} {
  const clock = new ManualClock();
  const store = createMemoryStore({ clock, maxStalenessMs: 3_000, logRetention: 100, ...options });
  stores.push(store);
  return { store, clock };
}

afterEach(async () => {
  await Promise.all(stores.splice(0).map((store) => store.close()));
});

describe("the memory store", () => {
  const request: IdempotentRequest = { key: "key", argumentsDigest: "arguments" };

  it.each([
    [-1, true],
    [0, false],
    [1, false],
  ])("recognizes an idempotent retry at ten minutes plus %i ms: %s", async (offsetMs, repeated) => {
    const { store, clock } = open();
    await store.sessions.create(createCommand({ request }));

    clock.advance(600_000 + offsetMs);

    expect(await store.sessions.create(createCommand({ request }))).toMatchObject({ repeated });
  });

  it("evicts its oldest request record above the limit", async () => {
    const { store } = open({ requestsMax: 2 });
    for (const key of ["first", "second", "third"]) {
      await store.sessions.create(createCommand({ request: { ...request, key } }));
    }

    async function again(key: string): Promise<unknown> {
      return await store.sessions.create(createCommand({ request: { ...request, key } }));
    }

    expect(await again("third")).toMatchObject({ repeated: true });
    expect(await again("second")).toMatchObject({ repeated: true });
    expect(await again("first")).toMatchObject({ repeated: false });
  });

  it("refuses a session above its limit, and still serves existing sessions", async () => {
    const { store } = open({ sessionsMax: 2 });
    const first = createCommand();
    await store.sessions.create(first);
    // The last place is for a login.
    await expect(store.sessions.create(createCommand())).rejects.toThrow(StoreFullError);
    const sessionId = mintSessionId(PARTITION + 1);
    await store.sessions.create(createCommand({ sessionId, subject: "ada" }));

    await expect(store.sessions.create(createCommand({ subject: "bob" }))).rejects.toThrow(
      StoreFullError,
    );
    expect((await store.sessions.read(first.sessionId))?.state).toBe("active");
  });

  it("never reuses an existing session id, S-02", async () => {
    const { store } = open();
    const first = createCommand();
    await store.sessions.create(first);

    await expect(
      store.sessions.create(
        createCommand({ sessionId: first.sessionId, tokenDigest: "e".repeat(64) }),
      ),
    ).rejects.toThrow(StoreUnavailableError);
    expect((await store.sessions.read(first.sessionId))?.version).toBe(1);
  });

  it("keeps its time when the wall clock is set back, R6", async () => {
    const { store, clock } = open();
    const created = createCommand({ policy: { ...DEFAULT_POLICY, absoluteTimeoutMs: 60_000 } });
    await store.sessions.create(created);
    clock.advance(60_000);
    await store.sessions.read(created.sessionId);

    clock.stepWall(-3_600_000);

    expect((await store.sessions.read(created.sessionId))?.state).toBe("expired");
  });

  it("reaps by itself once it is started, and not after it is closed", async () => {
    const { store, clock } = open({ reapIntervalMs: 1_000 });
    const policy = { ...DEFAULT_POLICY, idleTimeoutMs: 1_000, retentionMs: 0 };
    const created = createCommand({ policy });
    await store.start();
    await store.start();
    await store.sessions.create(created);

    // One timer for the reaper and one for the sweeper.
    expect(clock.timerCount).toBe(2);
    clock.advance(2_500);
    expect(await store.sessions.read(created.sessionId)).toBeUndefined();
    await store.close();
    expect(clock.timerCount).toBe(0);
  });

  it("has no timer if reaping is disabled", async () => {
    const { store, clock } = open({ reapIntervalMs: 0 });
    await store.start();

    expect(clock.timerCount).toBe(0);
  });

  it("fails every call after it is closed, and says that nothing was applied", async () => {
    const { store } = open();
    await store.close();

    await expect(store.sessions.create(createCommand())).rejects.toMatchObject({
      name: "StoreUnavailableError",
      applied: "no",
    });
    await expect(store.log.pull(PARTITION, undefined, 1)).rejects.toThrow(StoreUnavailableError);
    await expect(store.start()).rejects.toThrow(StoreUnavailableError);
  });

  it("rejects a partition that does not exist", async () => {
    const { store } = open();

    await expect(store.log.pull(16, undefined, 1)).rejects.toThrow("it must be below 16");
  });

  it("notifies once for a step that appends many events", async () => {
    const { store } = open();
    const notified: number[] = [];
    store.log.onNotification((partition) => notified.push(partition));
    const sessions = Array.from({ length: 3 }, () => createCommand());
    for (const session of sessions) {
      await store.sessions.create(session);
    }

    await Promise.all(
      sessions.map(({ sessionId }) =>
        store.sessions.revoke({
          sessionId,
          presentedDigest: undefined,
          cause: CAUSE,
          request: undefined,
          eventId: "event",
        }),
      ),
    );

    expect(notified).toEqual([PARTITION]);
  });

  it("remembers sixteen generation changes, and reports older positions as too old", async () => {
    const { store } = open();
    const { head } = await store.log.pull(PARTITION, undefined, 1);
    for (let count = 0; count < 16; count += 1) {
      store.control.openGeneration(PARTITION, { lostEvents: 0 });
    }
    expect((await store.log.pull(PARTITION, head, 1)).verdict).toBe("continue");

    store.control.openGeneration(PARTITION, { lostEvents: 0 });

    expect((await store.log.pull(PARTITION, head, 1)).verdict).toBe("too-old");
  });
});
