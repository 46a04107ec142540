import { readFileSync } from "node:fs";

import { InvalidArgumentError } from "#client/base/invalid-argument.ts";
import { SDK_VERSION } from "#client/options/client-options.ts";
import { createSessionClient } from "#client/session-client.ts";
import { describe, expect, it } from "vitest";

import {
  batch,
  createHarness,
  createColdClient,
  ended,
  SESSION_ID,
  TOKEN,
} from "./support/client-harness.ts";
import { allPartitionsAt, authorityError, emptySync } from "./support/fake-transport.ts";

describe("a client", () => {
  it("starts no stream, Sync or timer before it is used", async () => {
    const { client, transport, clock } = createColdClient();

    expect([transport.streams.length, transport.syncs.length, clock.timerCount]).toEqual([0, 0, 0]);
    await client.close();
  });

  it("leaves no timer and no stream behind when it is closed", async () => {
    const { client, transport, clock } = await createHarness();
    client.follow(TOKEN);

    await client.close();
    transport.lastStream.listener.onEnd(authorityError("unreachable"));
    await client.close();

    expect(clock.timerCount).toBe(0);
    expect(transport.lastStream.isCancelled).toBe(true);
    expect(transport.isClosed).toBe(true);
    expect(await client.validate(TOKEN)).toEqual({ kind: "unavailable", reason: "closed" });
    await expect(client.get(SESSION_ID)).rejects.toMatchObject({ reason: "closed", applied: "no" });
    await expect(client.ready()).rejects.toMatchObject({ reason: "closed" });
  });

  it("refuses options outside their bounds", () => {
    const options = { target: "x", tenantId: "acme", clientName: "test" };

    expect(() => createSessionClient({ ...options, tenantId: "" })).toThrow(TypeError);
    expect(() => createSessionClient({ ...options, target: "" })).toThrow(TypeError);
    expect(() => createSessionClient({ ...options, maxStalenessMs: 99 })).toThrow(
      "Invalid maxStalenessMs: expected a number from 100 to 60000 ms; received 99",
    );
    expect(() => createSessionClient({ ...options, cacheEntriesMax: Number.NaN })).toThrow(
      InvalidArgumentError,
    );
  });

  it("reports the same SDK version as its package.json", () => {
    const manifest = new URL("../../../client/package.json", import.meta.url);

    expect(JSON.parse(readFileSync(manifest, "utf8"))).toMatchObject({ version: SDK_VERSION });
  });
});

describe("onRevoked", () => {
  it("still calls the other listeners if one listener throws", async () => {
    await using harness = await createHarness();
    const eventIds: string[] = [];
    harness.client.onRevoked(() => {
      throw new Error("mine");
    });
    const stop = harness.client.onRevoked(({ eventId }) => eventIds.push(eventId));
    harness.transport.emit(batch(0, 1, ended(1)));
    stop();
    const other = { kind: "session", sessionId: "07bbbbbbbbbbbbbbbbbbbbbb" } as const;
    harness.transport.emit(batch(1, 2, { ...ended(2), target: other }));

    expect(eventIds).toEqual([ended(1).eventId]);
    expect(harness.client.status().tombstones).toBe(2);
  });
});

describe("an application's logger or listener", () => {
  it("cannot crash the process or stop the stream and Sync loops by throwing or rejecting", async () => {
    function broken(): never {
      throw new Error("mine");
    }
    await using harness = await createHarness({ logger: { info: broken, warn: broken } });
    const { client, transport, clock } = harness;
    // oxlint-disable-next-line typescript/no-misused-promises -- what JavaScript can pass
    client.onRevoked(async () => {
      await Promise.resolve();
      throw new Error("mine");
    });
    transport.emit(batch(0, 1, ended(1)));
    transport.lastStream.listener.onEnd(authorityError("unreachable"));
    await clock.advanceAsync(2_000);

    // An unhandled rejection would fail the run.
    expect(transport.streams.length).toBe(2);
    expect(client.status().state).toBe("fresh");
  });
});

describe("ready", () => {
  it("waits for a lease, but resolves if the authority currently grants none", async () => {
    const { client, transport, clock } = createColdClient();
    let isReady = false;
    const waiting = client.ready().then(() => {
      isReady = true;
    });
    await clock.advanceAsync(1);
    expect(isReady).toBe(false);

    transport.lastSync.reply.resolve({ ...emptySync(allPartitionsAt(0)), maxStalenessMs: 0 });
    await waiting;

    expect(client.status().state).toBe("jeopardy");
  });

  it("rejects with the reason cancelled when the caller aborts", async () => {
    const { client } = createColdClient();
    const controller = new AbortController();
    const waiting = client.ready({ signal: controller.signal });
    controller.abort();

    await expect(waiting).rejects.toMatchObject({ reason: "cancelled" });
  });
});
