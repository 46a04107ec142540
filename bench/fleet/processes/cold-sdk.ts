// A service with an empty cache. It measures the time and the memory needed to fill the cache.

import assert from "node:assert/strict";
import { randomUUID } from "node:crypto";

import { heapBytes } from "../../../fixtures/heap-bytes.js";
import { seedSessions } from "../../core/seed.js";
import { inLanes, timeEach } from "../load.js";
import { accepts, fill, openSdk } from "../sdk.js";
import { answerCalls } from "./answer-calls.js";

const [address = "", size] = process.argv.slice(2);
const sessions = await seedSessions(address, Number(size));
let sdk = await openSdk(address);

async function miss(index: number): Promise<void> {
  const session = sessions[index] ?? assert.fail();
  const answer = await sdk.validate(session.token);
  assert(accepts(answer, session), "A validation did not return the expected session");
  assert(
    answer.kind === "valid" && answer.source === "authority",
    "A validation was a cache hit, but the cache should have been empty",
  );
}

const calls = {
  /** Replaces the SDK by a new one, which is connected and has nothing cached. */
  async renew(batching: boolean) {
    await sdk.close();
    sdk = await openSdk(address, { batching });
    await sdk.list("nobody");
  },
  /** Validates `count` sessions, each once, `width` at a time. */
  async validate(load: { count: number; width: number }) {
    await inLanes(load, miss);
    return load;
  },
  async timeMisses(count: number) {
    await calls.renew(true);
    return await timeEach(count, miss);
  },
  timeCreations: (count: number) => timeEach(count, () => sdk.create({ subject: randomUUID() })),
  /** Returns the heap size in bytes of a cache entry, and of the session object within it. */
  async weigh() {
    const empty = await heapBytes();
    await fill(sdk, sessions);
    const kept = sessions.map(({ token }) => {
      const answer = sdk.peek(token);
      return answer?.kind === "valid" && answer.session;
    });
    const full = await heapBytes();
    await calls.renew(true);
    const left = await heapBytes();
    return { entry: (full - empty) / kept.length, session: (left - empty) / kept.length };
  },
};
export type ColdSdk = typeof calls;
answerCalls(calls);
