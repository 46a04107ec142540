import { constants } from "node:http2";

import { status as GrpcCode } from "@grpc/grpc-js";
import { beforeEach, describe, expect, it } from "vitest";

import { deployment } from "../../kit/deployment/vitest.ts";
import { repetitions } from "../../kit/random/scale.ts";
import { eventually } from "../../kit/time/eventually.ts";
import { StrictReader } from "../../unit/server/revocations/strict-reader.ts";
import { startWatchAuthority, type WatchAuthority } from "./watch-client.ts";

let server: WatchAuthority;

beforeEach(async () => {
  server = await startWatchAuthority({ maxStalenessMs: 1000, watch: { watchersMax: 300 } });
});

describe("a burst", () => {
  it("of events reaches a reading watcher whole and in order (F-12)", async () => {
    // Each partition gets more events than one pull returns, and than its ring buffer holds.
    server = await startWatchAuthority({ limits: { watchRingEvents: 1_024 } });
    const count = repetitions(100_000, 20_000);
    const watch = server.watch();
    await eventually(() => watch.messages.length > 0);
    const sent: string[][] = Array.from({ length: 16 }, () => []);

    for (let index = 0; index < count; index += 1) {
      const partition = index % 16;
      sent[partition]?.push(await server.revoke(partition));
      // Yield to the server's event loop, as a remote caller would.
      if (index % 200 === 0) await new Promise((resolve) => setImmediate(resolve));
    }
    await eventually(() => watch.eventIds().length === count);

    const reader = new StrictReader().readAll(watch.messages);
    expect(reader.resets).toEqual([]);
    const received: string[][] = Array.from({ length: 16 }, () => []);
    for (const { body } of watch.messages) {
      if (body?.$case !== "batch") continue;
      for (const { revision, eventId } of body.value.events) {
        received[revision?.partition ?? 0]?.push(eventId);
      }
    }
    expect(received).toEqual(sent);
  });
});

/** Commits events, 500 at a time, until `check` is true; returns their ids. */
async function revokeUntil(check: () => boolean): Promise<string[]> {
  const sent: string[] = [];
  await eventually(async () => {
    // A further batch would use up the time in which a client can still read its status.
    if (check()) return true;
    for (let index = 0; index < 500; index += 1) sent.push(await server.revoke(index % 16));
    return check();
  });
  return sent;
}

describe("a client that never reads", () => {
  it("is disconnected after L and frees its slot, while other clients get every event (F-11, S-40)", async () => {
    const reader = server.watch();
    await eventually(() => reader.messages.length > 0);
    server.stuckWatch();
    await eventually(() => server.authority.stats().watchers === 2);

    const sent = await revokeUntil(() => server.authority.stats().watchers === 1);

    await eventually(() => reader.eventIds().length === sent.length);
    expect(new Set(reader.eventIds())).toEqual(new Set(sent));
    new StrictReader().readAll(reader.messages);
  });

  it("gets RESOURCE_EXHAUSTED if it resumes reading in time", async () => {
    const stuck = server.stuckWatch();
    await eventually(() => server.authority.stats().watchers === 1);
    await revokeUntil(() => server.authority.stats().watchers === 0);

    expect(await stuck.status()).toBe(String(GrpcCode.RESOURCE_EXHAUSTED));
  });

  it("has its stream reset and released if it does not resume reading", async () => {
    const stuck = server.stuckWatch();
    await eventually(() => server.authority.stats().watchers === 1);
    await revokeUntil(() => server.authority.stats().watchers === 0);

    // gRPC maps this code to RESOURCE_EXHAUSTED.
    expect(await stuck.resetCode()).toBe(constants.NGHTTP2_ENHANCE_YOUR_CALM);
  });
});

describe("a client that never reads, if the transfer timeout is shorter than L", () => {
  it("still gets L to read, and then an error that it was too slow", async () => {
    await deployment.stop();
    server = await startWatchAuthority({
      maxStalenessMs: 2500,
      limits: { transferWaitMaxMs: 1000 },
    });
    const stuck = server.stuckWatch();
    await eventually(() => server.authority.stats().watchers === 1);
    await revokeUntil(() => server.authority.stats().watchers === 0);

    expect(await stuck.status()).toBe(String(GrpcCode.RESOURCE_EXHAUSTED));
  });
});

describe("a storm", () => {
  it("of 200 watches opened and cancelled leaves none behind (F-13)", async () => {
    const watches = Array.from({ length: 200 }, () => server.watch());
    for (const [index, watch] of watches.entries()) {
      if (index % 3 === 0) watch.call.cancel();
      else if (index % 3 === 1) {
        await eventually(() => watch.messages.length > 0);
        watch.call.cancel();
      } else {
        setImmediate(() => {
          watch.call.cancel();
        });
      }
    }

    await eventually(() => server.authority.stats().watchers === 0);

    const alive = server.watch();
    await eventually(() => alive.messages.length > 0);
    const eventId = await server.revoke(1);
    await eventually(() => alive.eventIds().includes(eventId));
  });

  it("of watches is refused above the limit, until capacity is free again", async () => {
    const watches = Array.from({ length: 301 }, (_, index) =>
      server.watch({}, { client: index < 200 ? server.client : other() }),
    );
    await eventually(() => watches.some(({ refusal }) => refusal !== undefined));
    expect(watches.filter(({ refusal }) => refusal !== undefined)).toHaveLength(1);
    expect(watches.find(({ refusal }) => refusal !== undefined)?.refusal).toMatchObject({
      code: "RESOURCE_EXHAUSTED",
      reason: "TOO_MANY_WATCHERS",
    });

    for (const watch of watches) watch.call.cancel();

    await eventually(() => server.authority.stats().watchers === 0);
    const alive = server.watch();
    await eventually(() => alive.messages.length > 0);
  });

  let second: ReturnType<WatchAuthority["connect"]> | undefined;
  function other(): ReturnType<WatchAuthority["connect"]> {
    second ??= server.connect();
    return second;
  }
});

describe("a drain", () => {
  it("says goaway, then ends streams with UNAVAILABLE from the handler, and refuses new ones", async () => {
    const watch = server.watch();
    await eventually(() => watch.messages.length > 0);

    const drained = server.authority.drain();
    await eventually(() => watch.kinds().includes("goaway"));
    const late = server.watch();
    await Promise.all([watch.ended, late.ended]);
    await drained;

    expect(watch.refusal).toMatchObject({ code: "UNAVAILABLE", reason: "DRAINING" });
    expect(late.refusal?.code).toBe("UNAVAILABLE");
  });

  it("serves its watchers until the window in which they reconnect is over (R10)", async () => {
    const slow = await startWatchAuthority({ drainReconnectMs: 3000 });
    const watch = slow.watch();
    await eventually(() => watch.messages.length > 0);
    const drained = slow.authority.drain();
    await eventually(() => watch.kinds().includes("goaway"));

    // Longer than any other step of a drain.
    const sent: string[] = [];
    const sinceMs = performance.now();
    await eventually(async () => {
      sent.push(await slow.revoke(3));
      return performance.now() - sinceMs > 600;
    });
    await eventually(() => watch.eventIds().length === sent.length);

    expect(watch.eventIds()).toEqual(sent);
    await drained;
    await watch.ended;
    expect(watch.refusal).toMatchObject({ code: "UNAVAILABLE", reason: "DRAINING" });
  });

  it("that is cut short still ends streams from their handlers", async () => {
    const watch = server.watch();
    await eventually(() => watch.messages.length > 0);

    await server.authority.close();
    await watch.ended;

    expect(watch.refusal).toMatchObject({ code: "UNAVAILABLE", reason: "DRAINING" });
  });

  it("ends a stream whose client does not read, too", async () => {
    server.stuckWatch();
    await eventually(() => server.authority.stats().watchers === 1);
    await revokeUntil(() => true);

    await server.authority.drain();

    expect(server.authority.stats().watchers).toBe(0);
  });
});
