import { LookBack } from "#client/cache/look-back.ts";
import { PartitionState } from "#client/cache/partition-state.ts";
import { describe, expect, it } from "vitest";

import { syncReply } from "../support/fixtures.ts";

const HEAD = { partition: 0, generation: 1, sequence: 100 };

function startLookBack(): LookBack {
  const state = new PartitionState();
  state.reset(HEAD);
  return new LookBack([state], { apply: () => true, hasSpareCapacity: () => true });
}

/** Returns the number of Syncs that ask for past events, if each response goes back `step` revisions. */
function countSyncs(step: number | undefined): number {
  const lookBack = startLookBack();
  for (let syncs = 0; syncs < HEAD.sequence; syncs += 1) {
    const [through] = lookBack.floors() ?? [];
    if (through === undefined) return syncs;
    const fromExclusive = { ...through, sequence: through.sequence - (step ?? 0) };
    const past =
      step === undefined ? undefined : { ranges: [{ fromExclusive, through }], events: [] };
    lookBack.apply(syncReply(HEAD, { storeTimeMs: 0, past }));
  }
  return Infinity;
}

describe("a look-back (P-173)", () => {
  it("ends at the first empty range", () => {
    expect(countSyncs(0)).toBe(1);
  });

  it("ends after 50 Syncs at an instance that ignores it", () => {
    expect(countSyncs(undefined)).toBe(50);
  });

  it("ends after 50 Syncs even if each makes progress", () => {
    expect(countSyncs(1)).toBe(50);
  });
});
