// A busy service on a manual clock. For each message, it works for that many `seconds`, and replies
// with the number of watch streams that it has opened. It exits if a call fails.

import assert from "node:assert/strict";

import { systemRandomness } from "#client/base/random.ts";

import { createTestClient } from "../../kit/clients/sdk.ts";
import { eventually } from "../../kit/time/eventually.ts";
import { ManualClock } from "../../kit/time/manual-clock.ts";

const STEP_SECONDS = 2;

const [target = ""] = process.argv.slice(2);
// grpc-js compares deadlines with the real time, which must not overtake this clock.
const clock = new ManualClock(Date.now() + 3_600_000);
// Each step opens a write stream. With this jitter, every fourth one opens a validation stream too.
// That is an odd number of streams, so round-robin alternates both kinds between two instances.
const randomness = { ...systemRandomness, fraction: () => 0.9 };
const options = { clock, randomness, deadlineMs: 60_000, cacheEntriesMax: 0 };
const service = createTestClient(target, options);

async function work(seconds: number): Promise<void> {
  for (let second = 0; second < seconds; second += STEP_SECONDS) {
    const [{ token, session }] = await Promise.all([service.create(), service.create()]);
    assert.equal((await service.validate(token, { allowAnonymous: true })).kind, "valid");
    await service.revoke({ sessionId: session.sessionId });
    await eventually(() => service.status().isStreaming);
    const { syncs } = service.status().counters;
    await clock.advanceAsync(STEP_SECONDS * 1_000);
    // A routine Sync waits for the authority's poll in real time, so this clock must wait too.
    await eventually(() => {
      const { counters, syncAgeMs } = service.status();
      return counters.syncs === syncs || (syncAgeMs ?? Infinity) <= STEP_SECONDS * 1_000;
    });
  }
  process.send?.(service.status().counters.streamsOpened);
}

process.on("message", ({ seconds }: { seconds: number }) => {
  work(seconds).catch((error: unknown) => {
    throw error;
  });
});
process.stdout.write("started\n");
