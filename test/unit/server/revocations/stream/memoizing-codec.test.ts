import type { EventRange } from "#server/revocations/log/watch-codec.ts";
import { memoizingCodec } from "#server/revocations/stream/memoizing-codec.ts";
import { eventCodec } from "#server/rpc/wire/event-codec.ts";
import { describe, expect, it } from "vitest";

import { WatchBench } from "../watch-bench.ts";

function range(partition: number, from: number, through: number): EventRange {
  return {
    fromExclusive: { partition, generation: 1, sequence: from },
    through: { partition, generation: 1, sequence: through },
  };
}

describe("streams that write one after another", () => {
  it.each([
    ["partition", [range(1, 1, 2)]],
    ["start", [range(0, 2, 2)]],
    ["end", [range(0, 1, 3)]],
    ["number of ranges", [range(0, 1, 2), range(1, 1, 2)]],
  ])("share a Progress, but not one with another %s", (_name, other) => {
    const codec = memoizingCodec(eventCodec);

    expect(codec.progress([range(0, 1, 2)])).toBe(codec.progress([range(0, 1, 2)]));
    expect(codec.progress(other)).toEqual(eventCodec.progress(other));
  });

  it("share no batch with a stream of another tenant", async () => {
    const bench = await new WatchBench().start();
    const tenantStream = await bench.open({ tenants: ["a"] });
    const other = await bench.open({ tenants: ["b"] });

    bench.log.append(1, { tenantId: "a" });
    await bench.pass(0);

    expect([tenantStream.events().length, other.events().length]).toEqual([1, 0]);
  });
});
