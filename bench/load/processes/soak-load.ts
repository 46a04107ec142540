// One service under a fixed load. An incorrect result ends the process.

import assert from "node:assert/strict";

import type { TokenLike, Validation } from "@coatcheck/client";

import { eventually } from "../../../test/kit/time/eventually.js";
import { paced } from "../../runner/concurrency.js";
import { seedSessions } from "../../runner/seed.js";
import { accepts, openSdk } from "../sdk.js";
import { answerCalls } from "./answer-calls.js";

const [address = "", livesPerSecond] = process.argv.slice(2);
const residents = await seedSessions(address, 100);
// Tables this small are full before the warm-up ends, so what grows after it is a leak.
const writer = await openSdk(address, { cacheEntriesMax: 500 });
const reader = await openSdk(address, { cacheEntriesMax: 500 });
const counts = { lives: 0, validations: 0, watchers: 0, unavailable: 0 };

/** Validates, and retries while the result is `unavailable`, which a stalled machine can cause. */
async function ask(token: TokenLike): Promise<Validation> {
  return await eventually(async () => {
    const answer = await reader.validate(token);
    if (answer.kind !== "unavailable") return answer;
    counts.unavailable += 1;
    throw new Error(answer.reason);
  });
}

async function live(index: number): Promise<void> {
  const { token } = await writer.create({ subject: `visitor-${index}` });
  assert.equal((await ask(token)).kind, "valid");
  const rotated = await writer.rotate(token, { trigger: "privilege-change" });
  assert(rotated.kind === "rotated");
  assert.equal((await ask(rotated.token)).kind, "valid");
  await writer.revoke({ token: rotated.token });
  await eventually(async () => (await ask(rotated.token)).kind === "invalid");
  counts.lives += 1;
}

async function validateResidents(): Promise<void> {
  for (const each of residents) {
    const answer = await ask(each.token);
    if (!accepts(answer, each))
      assert.fail(`A live session should be valid, but the result was ${JSON.stringify(answer)}`);
  }
  counts.validations += residents.length;
}

async function comeAndGo(): Promise<void> {
  const sdk = await openSdk(address);
  await new Promise((resolve) => sdk.onRevoked(resolve));
  await sdk.close();
  counts.watchers += 1;
}

const calls = { counts: () => counts };
export type SoakLoad = typeof calls;
answerCalls(calls);

// Few at a time: a burst after a stall of the machine would look like growth.
await Promise.all([
  paced({ count: Infinity, perSecond: Number(livesPerSecond), width: 24 }, live),
  paced({ count: Infinity, perSecond: 10, width: 1 }, validateResidents),
  paced({ count: Infinity, perSecond: 2, width: 1 }, comeAndGo),
]);
