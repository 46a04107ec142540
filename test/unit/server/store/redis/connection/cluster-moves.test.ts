import { ClusterMoves } from "#server/store/redis/connection/cluster-moves.ts";
import { Cluster, Redis } from "ioredis";
import { describe, expect, it } from "vitest";

import { ManualClock } from "../../../../../kit/time/manual-clock.ts";

describe("a script that a moving slot refuses", () => {
  it("is retried with increasing delays for most of the caller's one-second deadline", async () => {
    const clock = new ManualClock();
    const client = new Cluster([], { lazyConnect: true });
    const moves = new ClusterMoves({ client, clock });
    const triedAtMs: number[] = [];
    const startedAtMs = clock.monotonicMs();
    const endsAtMs = moves.endsAtMs();

    const retryLoop = (async () => {
      do triedAtMs.push(clock.monotonicMs() - startedAtMs);
      while (await moves.next("TRYAGAIN", endsAtMs));
    })();
    await clock.advanceAsync(10_000);
    await retryLoop;

    expect(triedAtMs.slice(0, 5)).toEqual([0, 20, 40, 80, 160]);
    expect(triedAtMs.at(-1)).toBeGreaterThan(700);
    expect(triedAtMs.at(-1)).toBeLessThan(800);
    expect(triedAtMs.length).toBeLessThan(15);
  });

  it("is not retried outside a cluster", async () => {
    const client = new Redis({ lazyConnect: true });
    const moves = new ClusterMoves({ client, clock: new ManualClock() });

    expect(await moves.next("TRYAGAIN", moves.endsAtMs())).toBe(false);
  });
});
