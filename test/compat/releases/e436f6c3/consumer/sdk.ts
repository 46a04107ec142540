import assert from "node:assert/strict";

import {
  effectOnSession,
  type ExchangeOptions,
  type ExpiredEvent,
  type SessionClient,
  type SessionLookup,
  type SubjectUpdate,
  type WatchExpiriesOptions,
} from "@coatcheck/client";

export async function useSdk(client: SessionClient): Promise<void> {
  await guardLogin(client);
  await changeSessions(client);
  await watchExpiries(client);

  const foreignId = "a".repeat(32);
  const options: ExchangeOptions = { harmlessIfLate: true };
  await client.importSession(foreignId, { subject: "ada" });
  assert.equal((await client.exchange(foreignId, options)).kind, "exchanged");
  assert.equal((await client.lookup(foreignId)).wasImported, true);
  assert.equal(client.status().counters.withheldCookies, 0);
}

async function guardLogin(client: SessionClient): Promise<void> {
  const loginMarker = await client.beginLogin({ deadlineMs: 60_000 });
  await client.create({ subject: "7", loginMarker });
  await client.revokeSubject(7n);

  const { token } = await client.create();
  await assert.rejects(client.rotate(token, { trigger: "login", bindSubject: "7", loginMarker }), {
    reason: "session-not-live",
  });
}

async function changeSessions(client: SessionClient): Promise<void> {
  const lifetime = { idleTimeoutMs: 600_000, maxIdleTimeoutMs: 900_000 };
  const { session } = await client.create({ subject: "42", label: "sid", ...lifetime });
  const { sessionId } = session;
  assert.equal(session.maxIdleTimeoutMs, 900_000);

  const updated = await client.update(sessionId, { subject: 42, idleTimeoutMs: 1_200_000 });
  assert.equal(updated.idleTimeoutMs, 900_000);
  const all: SubjectUpdate = await client.updateSubject(42, { set: { role: "guest" } });
  assert.equal(all.updatedCount, 1);

  const found: SessionLookup = await client.lookup("sid", { clientId: undefined });
  assert.equal(found.sessions[0]?.attributes.get("role"), "guest");
  assert.deepEqual((await client.list(42)).sessions, [
    await client.get(sessionId, { subject: 42 }),
  ]);
}

async function watchExpiries(client: SessionClient): Promise<void> {
  const options: WatchExpiriesOptions = { expiries: true, signal: AbortSignal.timeout(60_000) };
  let session;
  for await (const event of client.watch(options)) {
    session ??= (await client.create({ absoluteTimeoutMs: 1_000 })).session;
    if (event.kind === "gap") assert.notEqual(event.feed, "expiries");
    if (event.kind !== "expired") continue;
    const expired: ExpiredEvent = event;
    assert.equal(expired.reason, "expired-absolute");
    assert.equal(effectOnSession(expired, session).kind, "ended");
    return;
  }
  assert.fail("The watch did not deliver the expiry");
}
