import { describe, expect, inject, it } from "vitest";

import { exploreSyncs } from "./sync-stream/explore.ts";
import { Run } from "./sync-stream/run.ts";

const TIMEOUT_MS = 3_600_000;

describe("Syncs on a stream (I4, P-101, P-126 to P-128)", () => {
  it("move to a new stream within six minutes", async () => {
    expect(await new Run([]).violationWithin(370)).toBeUndefined();
  });

  it.each([1, inject("isModelDeep") ? 3 : 2])(
    "renew only sound leases, and in time, with up to %i disturbances",
    { timeout: TIMEOUT_MS },
    async (disturbances) => {
      const { runs, counterexample } = await exploreSyncs(disturbances);

      process.stdout.write(`Syncs with up to ${disturbances} disturbances: ${runs} runs\n`);
      expect(counterexample?.join("\n")).toBeUndefined();
    },
  );
});
