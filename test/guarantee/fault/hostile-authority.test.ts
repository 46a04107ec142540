import type { Authority } from "#server/authority/create-authority.js";
import { systemClock } from "#server/base/clock.js";
import { createRedisStore } from "#server/store/redis/redis-store.js";
import { type CreatedSession, SessionAuthorityError, type SessionClient } from "@coatcheck/client";
import { afterEach, beforeEach, describe, expect, inject, it } from "vitest";

import { createTestClient, validationOutcome } from "../../kit/clients/sdk.js";
import { freshNamespace } from "../../kit/deployment/authority-process.js";
import { createAuthority } from "../../kit/deployment/authority.js";
import { GarblingProxy } from "../../kit/network/garbling-proxy.js";
import { SEED } from "../../kit/random/seed.js";
import { eventually } from "../../kit/time/eventually.js";

/*
 * J-33: an authority whose replies are garbled. A service has to believe what can be read of them, but
 * it goes on. What was said of sessions is forgotten once the truth is told again. A place in the log
 * that never was is not: docs/protocol says so among its limits.
 */

const L_MS = 1_000;
/** The time that a call may take on a busy machine, in ms. */
const PATIENCE_MS = 10_000;
const ROUNDS = 300;
const ENTRIES_MAX = 20;

let authority: Authority;
let proxy: GarblingProxy;
let issuer: SessionClient;
let service: SessionClient;

beforeEach(async () => {
  authority = await createAuthority({
    maxStalenessMs: L_MS,
    createStore: (options) =>
      createRedisStore({
        dangerousRedis: true,
        ...options,
        url: inject("redisUrl"),
        clock: systemClock,
        namespace: freshNamespace(),
        commandTimeoutMs: PATIENCE_MS,
      }),
  });
  proxy = await GarblingProxy.start(authority.address, SEED);
  issuer = createTestClient(authority.address, { deadlineMs: PATIENCE_MS });
  service = createTestClient(proxy.address, { cacheEntriesMax: ENTRIES_MAX });
  await service.ready({ signal: AbortSignal.timeout(60_000) });
});

afterEach(async () => {
  await Promise.all([issuer.close(), service.close()]);
  proxy.close();
  await authority.close();
});

describe("an authority that says anything", () => {
  it(`is survived, seed ${String(SEED)}`, async () => {
    await askOn(await createSessions());

    expect(service.status().entries).toBeLessThanOrEqual(ENTRIES_MAX);
  });

  it(`of sessions is heard once it speaks the truth, seed ${String(SEED)}`, async () => {
    proxy.isLogSpared = true;
    const created = await createSessions();
    await askOn(created);

    await eventually(() => service.status().state === "fresh" && service.status().isStreaming);
    for (const { session, token } of created) {
      await eventually(async () => (await validationOutcome(service, token.reveal())) === "valid");
      await issuer.revoke({ sessionId: session.sessionId });
      await eventually(() => service.peek(token)?.kind !== "valid");
      expect(await validationOutcome(service, token.reveal())).toBe("revoked");
    }
  });
});

async function createSessions(): Promise<readonly CreatedSession[]> {
  const subjects = Array.from({ length: 40 }, (_none, index) => `user-${String(index)}`);
  return await Promise.all(subjects.map(async (subject) => await issuer.create({ subject })));
}

/** Makes calls about sessions while the replies are garbled. Each has an answer, or an error of the contract. */
async function askOn(created: readonly CreatedSession[]): Promise<void> {
  proxy.isGarbling = true;
  // The rounds do not wait for these, because one whose result is lost takes its whole deadline.
  const validations = [];
  for (let round = 0; round < ROUNDS; round += 1) {
    const token = created[round % created.length]?.token;
    const { sessionId = "" } = created[(round * 7) % created.length]?.session ?? {};
    validations.push(service.validate(token));
    await Promise.all([
      service.get(sessionId).then(() => "got", refusal),
      service.update(sessionId, { set: { round: String(round) } }).then(() => "set", refusal),
    ]);
  }
  await Promise.all(validations);
  proxy.isGarbling = false;
  expect(proxy.garbled).toBeGreaterThan(ROUNDS);
}

/** An error that the contract names; any other is thrown. */
function refusal(error: unknown): string {
  if (error instanceof SessionAuthorityError) return error.reason;
  throw error;
}
