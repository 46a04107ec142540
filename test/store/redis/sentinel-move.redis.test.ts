import type * as Crypto from "node:crypto";

import { expect, it, vi } from "vitest";

import { deployment } from "../../kit/deployment/vitest.ts";
import { startStore, untilServing } from "../../kit/redis/clients.ts";
import { eventually } from "../../kit/time/eventually.ts";

// The random pause between two connection attempts, which starts at 25 ms, outlasts the test.
vi.mock("node:crypto", async (original) => {
  const crypto = await original<typeof Crypto>();
  function randomInt(...range: [number, number]): number {
    return range[0] === 25 ? 3_600_000 : crypto.randomInt(...range);
  }
  return { ...crypto, randomInt };
});

it.each(["kill", "pause"] as const)(
  "all connections move without a pause once the Sentinel has replaced a primary after a %s",
  async (failure) => {
    const topology = { replicas: 1, downAfterMs: [2_000] };
    const redis = await deployment.startRedis({ topology: "sentinel", ...topology });
    const { store } = await startStore({ url: redis.url });
    await store.replicate(await untilServing(store), 100);
    const old = await redis.primary();

    await old[failure]();

    await eventually(async () => (await redis.primary()) !== old);
    await untilServing(store);
    const { admin } = await redis.primary();
    await eventually(async () => {
      const names = String(await admin.client("LIST")).match(/(?<=name=coatcheck-)\w+/g);
      expect(names?.sort()).toEqual(["calls", "nudges", "revocations", "waits"]);
      return true;
    });
  },
);
