import { describe, expect, it } from "vitest";

import { searchHeap } from "../../guarantee/leaks/heap.ts";

describe("a heap dump of a service that uses the SDK", () => {
  it("contains no token after 10,000 validations (S-20, T-16)", async () => {
    const found = await searchHeap({ sessions: 1_000, validations: 10_000 });

    expect(found.secrets).toEqual([]);
    // Check that the service had cached the sessions and served cache hits.
    expect(found.kinds).toEqual({ valid: 9_000, revoked: 1_000 });
    expect(found.hits).toBeGreaterThan(5_000);
    expect(found.entries).toBe(900);
    expect(found.sessionIds).toBeGreaterThanOrEqual(900);
  });

  it("reveals a token that is retained on purpose, which proves that the scan works", async () => {
    const found = await searchHeap({ sessions: 20, validations: 40, isPlanted: true });

    expect(found.secrets).toContainEqual(expect.stringMatching(/^a secret at/));
  });
});
