import type { Revision } from "@coatcheck/proto";
import { beforeEach, describe, expect, it } from "vitest";

import { eventually } from "../../kit/time/eventually.ts";
import { StrictReader } from "../../unit/server/revocations/strict-reader.ts";
import { startWatchAuthority, type TestWatch, type WatchAuthority } from "./watch-client.ts";

// Connections reach their maximum age within a second, but their grace period outlasts the test.
// Only the server's handler can therefore end a watch, in response to the connection's age.
const CONNECTIONS = { ageMs: 400, ageGraceMs: 600_000 };

let server: WatchAuthority;
let deploymentId: string;

beforeEach(async () => {
  server = await startWatchAuthority({
    maxStalenessMs: 1000,
    connections: CONNECTIONS,
    watch: { reconnectWithinMs: 100 },
  });
  deploymentId = await server.store.deploymentId();
});

describe("a connection that reaches its maximum age", () => {
  it("asks every watch to reconnect before ending it, even one that opened late (P-100)", async () => {
    const first = server.watch();
    const watches = [first];
    // The watches share a connection until it accepts no more streams.
    await eventually(
      () => {
        watches.push(server.watch());
        return first.kinds().includes("goaway");
      },
      { intervalMs: 25 },
    );

    await Promise.all(watches.map(({ ended }) => ended));

    for (const watch of watches) {
      expect(watch.kinds().filter((kind) => kind === "goaway")).toHaveLength(1);
      expect(watch.refusal).toMatchObject({ code: "UNAVAILABLE", reason: "DRAINING" });
    }
  });

  it("asks a watch with sparse progress to reconnect, which gets no other message (P-98)", async () => {
    const watch = server.watch({ sparseProgress: true });

    await watch.ended;

    expect(watch.kinds()).toEqual(["opened", "goaway"]);
  });

  it("fails no call (R10)", async () => {
    // A Sync takes 20 ms, so these see a few connections end.
    for (let calls = 0; calls < 80; calls += 1) {
      expect((await server.sync()).deploymentId).toBe(deploymentId);
    }
  });

  it("loses no event for a watch that resumes (F-25)", async () => {
    let newest = server.watch();
    const streams = [newest];
    const sent: string[] = [];
    await eventually(() => newest.messages.length > 0);

    await eventually(async () => {
      sent.push(await server.revoke(sent.length % 16));
      if (newest.kinds().includes("goaway")) {
        newest = server.watch({ position: positionOf(newest), deploymentId });
        streams.push(newest);
      }
      return streams.length > 3;
    });
    const last = await server.revoke(0);
    await eventually(() => newest.eventIds().includes(last));

    const received = streams.flatMap((stream) => stream.eventIds());
    expect(new Set(received)).toEqual(new Set([...sent, last]));
    for (const stream of streams) {
      expect(new StrictReader().readAll(stream.messages).resets).toEqual([]);
    }
  });
});

function positionOf(watch: TestWatch): Revision[] {
  return [...new StrictReader().readAll(watch.messages).applied.values()];
}
