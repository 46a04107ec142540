// test/api/rpc/heap.test.ts searches the heap of a service that retains nothing on purpose.

import { expect, it } from "vitest";

import { searchHeap } from "./heap.ts";

it("the search of a heap reveals a signed session that is retained on purpose", async () => {
  const { secrets } = await searchHeap({ sessions: 20, validations: 40, isPlanted: true });

  expect(secrets).toContainEqual(expect.stringMatching(/^a signed session at/));
});
