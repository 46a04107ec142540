import { RETRY_AFTER_MAX_MS } from "#client/base/errors.ts";
import { SDK_VERSION } from "#client/options/client-options.ts";
import { describe, expect, it } from "vitest";

import {
  batch,
  createHarness,
  createColdClient,
  PARTITION,
  TOKEN,
  validReply,
} from "../support/client-harness.ts";
import { allPartitionsAt, authorityError, emptySync } from "../support/fake-transport.ts";
import { L_MS } from "../support/fixtures.ts";

describe("the Sync loop", () => {
  it("sends one Sync at a time, every third of the staleness bound, with its own deadline", async () => {
    await using harness = await createHarness();
    const { transport, clock } = harness;
    await clock.advanceAsync(999);
    expect(transport.syncs.length).toBe(1);
    await clock.advanceAsync(1);
    expect(transport.syncs.length).toBe(2);

    transport.syncAt = undefined;
    await clock.advanceAsync(3_000);

    expect(transport.syncs.length).toBe(3);
    expect(transport.lastSync.options.deadlineMs).toBe(L_MS / 4);
    expect(transport.lastSync.call).toMatchObject({
      deploymentId: "d",
      tenantIds: ["acme"],
      clientName: "test",
      sdkVersion: SDK_VERSION,
    });
    expect(transport.lastSync.call.position.length).toBe(16);
  });

  it("sends at most 33 Syncs a second and waits for responses, however short the lease", async () => {
    await using harness = await createHarness();
    const { transport, clock } = harness;
    const granted = { ...emptySync(allPartitionsAt(0)), maxStalenessMs: 0.000_001 };
    transport.syncAt = undefined;
    await clock.advanceAsync(1_000);
    const before = transport.syncs.length;
    for (let elapsedMs = 0; elapsedMs < 1_000; elapsedMs += 1) {
      transport.lastSync.reply.resolve(granted);
      await clock.advanceAsync(1);
    }

    expect(transport.syncs.length - before).toBeLessThanOrEqual(33);
    expect(transport.lastSync.options.deadlineMs).toBe(50);
    expect(harness.client.status()).toMatchObject({ state: "jeopardy", maxStalenessMs: 100 });
    transport.syncAt = allPartitionsAt(0);
    transport.lastSync.reply.resolve(emptySync(allPartitionsAt(0)));
    await clock.advanceAsync(100);
    expect(harness.client.status()).toMatchObject({ state: "fresh", maxStalenessMs: L_MS });
  });

  it.each([
    [600, 600],
    [1_100, 1_100],
    [599, 1_000],
    [1_111, 1_000],
  ])("on advice of %i ms, sends the next Sync after %i ms (P-40)", async (nextSyncMs, afterMs) => {
    await using harness = await createHarness();
    const { transport, clock } = harness;
    transport.syncAt = undefined;
    await clock.advanceAsync(1_100);

    transport.lastSync.reply.resolve({ ...emptySync(allPartitionsAt(0)), nextSyncMs });

    await clock.advanceAsync(afterMs - 101);
    expect(transport.syncs.length).toBe(2);
    await clock.advanceAsync(1);
    expect(transport.syncs.length).toBe(3);
  });

  it("honours the authority's retry-after, up to a maximum", async () => {
    await using harness = await createHarness();
    const { transport, clock } = harness;
    transport.syncAt = undefined;
    await clock.advanceAsync(1_000);
    for (const [retryAfterMs, waitedMs] of [
      [1_700, 1_700],
      [600_000, RETRY_AFTER_MAX_MS],
    ] as const) {
      const before = transport.syncs.length;
      transport.lastSync.reply.reject(authorityError("overloaded", retryAfterMs));
      await clock.advanceAsync(waitedMs - 1);
      expect(transport.syncs.length).toBe(before);
      await clock.advanceAsync(1);
      expect(transport.syncs.length).toBe(before + 1);
    }
  });

  it("does not back off after timeouts, so that a frozen authority finds a Sync waiting", async () => {
    await using harness = await createHarness();
    const { transport, clock } = harness;
    transport.syncAt = undefined;
    await clock.advanceAsync(1_000);
    for (let timeouts = 0; timeouts < 8; timeouts += 1) {
      const before = transport.syncs.length;
      await clock.advanceAsync(L_MS / 4);
      transport.lastSync.reply.reject(authorityError("timeout"));
      await clock.advanceAsync(50);
      expect(transport.syncs.length).toBe(before + 1);
    }
  });

  it("keeps the cache fresh without a stream (F-06)", async () => {
    await using harness = await createHarness();
    await harness.warm();
    harness.transport.lastStream.listener.onEnd(authorityError("unreachable"));
    await harness.clock.advanceAsync(10 * L_MS);

    expect(harness.client.status().state).toBe("fresh");
    expect(harness.client.peek(TOKEN)).toMatchObject({ source: "cache" });
  });

  it("lets the lease expire without Sync, even if the stream is healthy (F-07)", async () => {
    await using harness = await createHarness();
    harness.transport.syncAt = undefined;
    await harness.clock.advanceAsync(L_MS / 2);
    expect(harness.client.status().state).toBe("fresh");
    for (let ms = 0; ms < L_MS; ms += 100) {
      harness.transport.emit({ kind: "progress", ranges: [] });
      await harness.clock.advanceAsync(100);
    }

    expect(harness.client.status().state).toBe("jeopardy");
    harness.transport.lastSync.reply.resolve(emptySync(allPartitionsAt(0)));
    harness.transport.syncAt = allPartitionsAt(0);
    await harness.clock.advanceAsync(L_MS / 3);
    expect(harness.client.status().state).toBe("fresh");
  });

  it("is optional: without it, each response is cached under its own lease (F-28)", async () => {
    const { client, transport, clock } = createColdClient();
    const first = client.validate(TOKEN);
    await clock.advanceAsync(0);
    transport.lastSync.reply.reject(authorityError("not-implemented"));
    transport.emitOpened();
    transport.lastValidation.reply.resolve(validReply());
    await first;
    const sentAt = clock.monotonicMs();
    // The client keeps trying Sync, because the authority may be upgraded.
    for (let elapsed = 0; elapsed < L_MS; elapsed += 100) {
      expect(client.peek(TOKEN)?.kind).toBe("valid");
      await clock.advanceAsync(100);
      if (transport.syncs.length > 1)
        transport.lastSync.reply.reject(authorityError("not-implemented"));
    }
    await clock.advanceAsync(1);

    expect(clock.monotonicMs() - sentAt).toBeGreaterThan(L_MS);
    expect(client.peek(TOKEN)).toBeUndefined();
    expect(client.status().state).toBe("jeopardy");
    expect(transport.syncs.length).toBeGreaterThan(2);
  });

  it("sends the next Sync immediately while more events remain", async () => {
    await using harness = await createHarness();
    harness.transport.syncAt = undefined;
    await harness.clock.advanceAsync(1_000);
    const syncCount = harness.transport.syncs.length;
    harness.transport.lastSync.reply.resolve({
      ...emptySync(
        allPartitionsAt(0).map((at) => (at.partition === PARTITION ? { ...at, sequence: 9 } : at)),
      ),
      ranges: [batch(0, 4).ranges[0]].flatMap((range) => range ?? []),
    });
    await harness.clock.advanceAsync(0);

    expect(harness.transport.syncs.length).toBe(syncCount + 1);
    // Only the routine Sync may wait for the authority's poll (P-40).
    expect(harness.transport.syncs.map(({ call }) => call.mayWait)).toEqual([false, true, false]);
  });

  it("clears the client's state if another deployment responds", async () => {
    await using harness = await createHarness();
    await harness.warm();
    harness.transport.syncAt = undefined;
    await harness.clock.advanceAsync(1_000);
    harness.transport.lastSync.reply.resolve(emptySync(allPartitionsAt(0), "another"));
    await harness.clock.advanceAsync(0);

    expect(harness.client.status().state).toBe("cold");
    expect(harness.client.peek(TOKEN)).toBeUndefined();
    harness.transport.syncAt = allPartitionsAt(0);
    await harness.clock.advanceAsync(2_000);
    expect(harness.transport.lastStream.call).toMatchObject({ deploymentId: "d" });
    expect(harness.client.status().state).toBe("fresh");
  });

  it("clears the client's state if its position is refused, unless it had none (S-24)", async () => {
    await using harness = await createHarness();
    harness.transport.syncAt = undefined;
    await harness.clock.advanceAsync(1_000);
    harness.transport.lastSync.reply.reject(authorityError("wrong-deployment"));
    await harness.clock.advanceAsync(2_000);

    expect(harness.transport.lastSync.call).toMatchObject({ position: [], deploymentId: "" });
    harness.transport.lastSync.reply.reject(authorityError("invalid-field"));
    const streams = harness.transport.streams.length;
    await harness.clock.advanceAsync(100);
    expect(harness.transport.streams.length).toBe(streams);
  });
});
