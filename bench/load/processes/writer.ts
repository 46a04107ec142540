// A service that creates, updates and revokes sessions through the SDK.

import assert from "node:assert/strict";
import { randomUUID } from "node:crypto";

import type { CreatedSession } from "@coatcheck/client";

import { runConcurrently } from "../../runner/concurrency.ts";
import { seedSessions, SESSION_DATA } from "../../runner/seed.ts";
import { echoClient } from "../echo-client.ts";
import { openSdk } from "../sdk.ts";
import { serveCalls } from "./serve-calls.ts";

const [address = "", echoAddress = "", ...numbers] = process.argv.slice(2);
const [count = 0, width = 0] = numbers.map(Number);
const load = { count, width };
const [seeded = assert.fail()] = await seedSessions(address, 1);
const echo = echoClient(echoAddress, seeded);
const sdk = await openSdk(address);
const sessions: CreatedSession[] = [];

/** Runs `step` for each session that the last `create` made. */
async function forEachSession(step: (created: CreatedSession) => Promise<void>) {
  await runConcurrently(load, (index) => step(sessions[index] ?? assert.fail()));
  return load;
}

const calls = {
  echo: () => echo(load),
  async create() {
    await runConcurrently(load, async (index) => {
      sessions[index] = await sdk.create({ ...SESSION_DATA, subject: randomUUID() });
    });
    return load;
  },
  update: () =>
    forEachSession(async ({ session: { sessionId } }) => {
      const { session } = await sdk.update(sessionId, {
        set: { views: "1" },
        invalidateCaches: true,
      });
      assert(session.version === 2, "An update was not applied exactly once");
    }),
  revoke: () =>
    forEachSession(async ({ token }) => {
      const { found, alreadyRevoked } = await sdk.revoke({ token }, { reason: "user-logout" });
      assert(found && !alreadyRevoked, "A revocation did not end a live session");
    }),
};
export type Writer = typeof calls;
serveCalls(calls);
