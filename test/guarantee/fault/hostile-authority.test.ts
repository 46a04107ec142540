import { type CreatedSession, SessionAuthorityError, type SessionClient } from "@coatcheck/client";
import { beforeEach, describe, expect, inject, it } from "vitest";

import { validationOutcome } from "../../kit/clients/sdk.ts";
import { productionDeployment as deployment } from "../../kit/deployment/vitest.ts";
import { SEED } from "../../kit/random/seed.ts";
import { eventually } from "../../kit/time/eventually.ts";
import { GarblingAuthority } from "./garbling-authority.ts";

/*
 * J-33: an authority whose replies are garbled. A service must trust whatever it can decode, but
 * keeps running. False session data may stay cached after the replies are correct again, but a
 * revocation still ends the session. The service does not recover from a false log revision, which
 * docs/protocol lists among its limits.
 */

const L_MS = 1_000;
/** The time that a call may take on a busy machine, in ms. */
const TIMEOUT_MS = 10_000;
const ROUNDS = 300;
const ENTRIES_MAX = 20;
/** A reply that has lost its subject decodes as a guest's session, and is cached as one. */
const ANY_SUBJECT = { allowAnonymous: true };

let proxy: GarblingAuthority;
let issuer: SessionClient;
let service: SessionClient;

beforeEach(async () => {
  const authority = await deployment.startAuthority({
    maxStalenessMs: L_MS,
    redis: { url: inject("redisUrl"), commandTimeoutMs: TIMEOUT_MS },
  });
  proxy = deployment.use(await GarblingAuthority.start(authority.address, SEED));
  issuer = deployment.sdk(authority, { deadlineMs: TIMEOUT_MS });
  service = deployment.sdk(proxy, { cacheEntriesMax: ENTRIES_MAX });
  await service.ready({ signal: AbortSignal.timeout(60_000) });
});

describe("an authority whose replies are garbled", () => {
  it(`does not crash the service, seed ${String(SEED)}`, async () => {
    await callWhileGarbling(await createSessions());

    expect(service.status().entries).toBeLessThanOrEqual(ENTRIES_MAX);
  });

  it(`except for the log is trusted again once they are correct, seed ${String(SEED)}`, async () => {
    proxy.isLogExempt = true;
    const created = await createSessions();
    await callWhileGarbling(created);

    await eventually(() => service.status().state === "fresh" && service.status().isStreaming);
    for (const { session, token } of created) {
      await eventually(async () => (await service.validate(token, ANY_SUBJECT)).kind === "valid");
      await issuer.revoke({ sessionId: session.sessionId });
      await eventually(() => service.peek(token, ANY_SUBJECT)?.kind !== "valid");
      expect(await validationOutcome(service, token.reveal())).toBe("revoked");
    }
  });
});

async function createSessions(): Promise<readonly CreatedSession[]> {
  const subjects = Array.from({ length: 40 }, (_none, index) => `user-${String(index)}`);
  return await Promise.all(subjects.map(async (subject) => await issuer.create({ subject })));
}

/**
 * Makes session calls while the replies are garbled. Each must return a result or a documented
 * error.
 */
async function callWhileGarbling(created: readonly CreatedSession[]): Promise<void> {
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

/** Returns the reason of a documented error, and rethrows any other. */
function refusal(error: unknown): string {
  if (error instanceof SessionAuthorityError) return error.reason;
  throw error;
}
