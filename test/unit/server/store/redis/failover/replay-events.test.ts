import { parseRedisUrl } from "#server/store/redis/connection/redis-url.ts";
import { TrustMode } from "#server/store/redis/connection/trust-mode.ts";
import { reassertEvents } from "#server/store/redis/failover/replay-events.ts";
import { PartitionState } from "#server/store/redis/failover/state/partition-state.ts";
import { RecentEvents } from "#server/store/redis/failover/state/recent-events.ts";
import { createKeySpace } from "#server/store/redis/scripts/keys.ts";
import { describe, expect, it } from "vitest";

import { ManualClock } from "../../../../../kit/time/manual-clock.ts";

const PARTITION = 3;
const START_MS = 1_800_000_000_000;

describe("replayed events", () => {
  it("do not count as replayed if the other connection saw another generation meanwhile", async () => {
    const clock = new ManualClock();
    const events = new RecentEvents({ clock, retentionMs: 300_000, capacity: 100 });
    const state = new PartitionState(clock, events);
    events.remember({
      revision: { partition: PARTITION, generation: 1, sequence: 1 },
      eventId: "a-revocation",
      kind: "revoked",
      trigger: undefined,
      target: { kind: "all" },
      cutoff: undefined,
      tenantId: "",
      reason: "admin",
      initiatingEntity: "admin",
      atMs: START_MS,
    });
    state.unwrapReply(PARTITION, [START_MS, 2, 0, null]);

    await reassertEvents(
      {
        state,
        mode: new TrustMode(parseRedisUrl("redis://localhost"), {}),
        keys: createKeySpace("cc:"),
        logArguments: [],
        auditArgument: () => ({}),
        send: async () => {
          state.unwrapReply(PARTITION, [START_MS, 3, 0, null]);
          return await Promise.resolve(
            ["REASSERTED", "1", "1", "1"].map((text) => Buffer.from(text)),
          );
        },
      },
      PARTITION,
    );

    const [remembered] = events.listNewestFirst(PARTITION);
    expect(remembered?.effectRevision.generation).toBe(1);
    expect(
      events.generationHasAllEvents({ partition: PARTITION, generation: 3, sequence: 0 }),
    ).toBe(false);
  });
});
