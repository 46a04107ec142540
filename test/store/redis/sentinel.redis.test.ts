// Redis only: a primary that Sentinels name, and another one after a failover, plain and over TLS.

import { systemClock } from "#server/base/clock.js";
import { createRedisStore } from "#server/store/redis/redis-store.js";
import { StoreUnavailableError } from "#server/store/store-error.js";
import type { Store } from "#server/store/store.js";
import { afterAll, beforeAll, describe, expect, it } from "vitest";

import { freePort } from "../../kit/process/free-port.js";
import { WatchedRedis } from "../../kit/redis/watched.js";
import { eventually } from "../../kit/time/eventually.js";
import { TestCa } from "../../kit/tls/certificates.js";

const PARTITION = 5;

const stores: Store[] = [];

afterAll(async () => {
  for (const made of stores) await made.close();
});

function store(port: number, ca?: TestCa): Store {
  const made = createRedisStore({
    dangerousRedis: true,
    url: `${ca === undefined ? "redis" : "rediss"}+sentinel://127.0.0.1:${port}/main`,
    credentials: () => ({ tlsAuthority: ca?.cert }),
    clock: systemClock,
    maxStalenessMs: 3_000,
    logRetention: 100,
    commandTimeoutMs: 5_000,
  });
  stores.push(made);
  return made;
}

describe("redis+sentinel://", () => {
  followsTheSentinels(() => undefined);
});

describe("rediss+sentinel://", () => {
  let ca: TestCa;
  let other: TestCa;

  beforeAll(() => {
    ca = new TestCa();
    other = new TestCa("another authority");
  });

  afterAll(() => {
    for (const made of [ca, other]) made.remove();
  });

  followsTheSentinels(() => ca);

  it("reaches nothing by a Sentinel whose certificate another authority signed (S-25)", async () => {
    const redis = await WatchedRedis.start(ca);
    const made = store(await redis.startSentinel(other), ca);
    await made.start();

    await expect(made.log.pull(PARTITION, undefined, 1)).rejects.toThrow(StoreUnavailableError);

    await redis.stop();
  });
});

/** The tests that hold with and without an authority that signs everybody's certificates. */
function followsTheSentinels(authority: () => TestCa | undefined): void {
  let redis: WatchedRedis;
  let sentinelPort: number;

  beforeAll(async () => {
    redis = await WatchedRedis.start(authority());
    sentinelPort = await redis.startSentinel();
    await eventually(knowsReplica, { intervalMs: 200 });
  });

  afterAll(async () => {
    await redis.stop();
  });

  async function knowsReplica(): Promise<boolean> {
    const replicas = await redis.ask(sentinelPort, "REPLICAS", "main");
    return JSON.stringify(replicas).includes('"master-link-status","ok"');
  }

  it("starts, and answers nothing, while no Sentinel is there", async () => {
    const made = store(await freePort(), authority());

    await made.start();

    await expect(made.log.pull(PARTITION, undefined, 1)).rejects.toThrow(StoreUnavailableError);
  });

  it("reaches the primary, and after a failover the next one, in a new generation", async () => {
    const made = store(sentinelPort, authority());
    await made.start();
    const before = await eventually(async () => await made.log.pull(PARTITION, undefined, 1));

    await redis.ask(sentinelPort, "FAILOVER", "main");
    const after = await eventually(
      async () => {
        const { head } = await made.log.pull(PARTITION, undefined, 1);
        return head.generation > before.head.generation ? head : undefined;
      },
      { intervalMs: 200 },
    );

    expect(after.generation).toBeGreaterThan(before.head.generation);
  });
}
