// One service under a fixed load. An incorrect result ends the process.

import assert from "node:assert/strict";

import type { TokenLike, Validation } from "@coatcheck/client";

import { eventually } from "../../../test/kit/time/eventually.ts";
import { paced } from "../../runner/concurrency.ts";
import { seedSessions } from "../../runner/seed.ts";
import { accepts, openSdk } from "../sdk.ts";
import { serveCalls } from "./serve-calls.ts";

const [address = "", lifecyclesPerSecond] = process.argv.slice(2);
const longLivedSessions = await seedSessions(address, 100);
// Caches this small are full before the warm-up ends, so any later growth is a leak.
const writer = await openSdk(address, { cacheEntriesMax: 500 });
const reader = await openSdk(address, { cacheEntriesMax: 500 });
const counts = { lifecycles: 0, validations: 0, watchers: 0, unavailable: 0 };

/** Validates, and retries while the result is `unavailable`, which a stalled machine can cause. */
async function validate(token: TokenLike): Promise<Validation> {
  return await eventually(async () => {
    const result = await reader.validate(token);
    if (result.kind !== "unavailable") return result;
    counts.unavailable += 1;
    throw new Error(result.reason);
  });
}

async function runLifecycle(index: number): Promise<void> {
  const { token } = await writer.create({ subject: `visitor-${index}` });
  assert.equal((await validate(token)).kind, "valid");
  const rotated = await writer.rotate(token, { trigger: "privilege-change" });
  assert(rotated.kind === "rotated");
  assert.equal((await validate(rotated.token)).kind, "valid");
  await writer.revoke({ token: rotated.token });
  await eventually(async () => (await validate(rotated.token)).kind === "invalid");
  counts.lifecycles += 1;
}

async function validateLongLived(): Promise<void> {
  for (const each of longLivedSessions) {
    const result = await validate(each.token);
    if (!accepts(result, each))
      assert.fail(`A live session should be valid, but the result was ${JSON.stringify(result)}`);
  }
  counts.validations += longLivedSessions.length;
}

async function runShortLivedClient(): Promise<void> {
  const sdk = await openSdk(address);
  await new Promise((resolve) => sdk.onRevoked(resolve));
  await sdk.close();
  counts.watchers += 1;
}

const calls = { counts: () => counts };
export type SoakLoad = typeof calls;
serveCalls(calls);

// Limit the concurrency, because a burst after a machine stall would look like memory growth.
await Promise.all([
  paced({ count: Infinity, perSecond: Number(lifecyclesPerSecond), width: 24 }, runLifecycle),
  paced({ count: Infinity, perSecond: 10, width: 1 }, validateLongLived),
  paced({ count: Infinity, perSecond: 2, width: 1 }, runShortLivedClient),
]);
