import { describe, expect, it } from "vitest";

import { deployment } from "../../kit/deployment/vitest.ts";
import { createStore } from "./fixtures.ts";

describe("a store on a Redis that may evict a revocation (S-36)", () => {
  it("starts only if that very check is skipped", async () => {
    const { url } = await deployment.startRedis({ config: { "maxmemory-policy": "allkeys-lru" } });
    async function startSkipping(check: string): Promise<void> {
      await createStore(url, { dangerousRedis: false, skippedChecks: [check] }).start();
    }

    await expect(startSkipping("clock")).rejects.toThrow("eviction-policy: maxmemory-policy is");
    await expect(startSkipping("eviction-policy")).resolves.toBeUndefined();
  });
});
