import assert from "node:assert/strict";
import { EventEmitter, once } from "node:events";

import type { FollowOptions, Predecessor, SessionClient } from "@coatcheck/client";

export async function useSdk(client: SessionClient): Promise<void> {
  await replaceSession(client);
  await followAttributes(client);
  assert.equal(client.status().counters.unsavedSessions, 0);
}

async function replaceSession(client: SessionClient): Promise<void> {
  const { token, session } = await client.create({ subject: "ada", authenticatedAtMs: undefined });
  const { sessionId } = session;
  const loginMarker = await client.beginLogin();
  await client.updateSubject("ada", { set: { role: "guest" } });

  const set = { theme: "dark" };
  await assert.rejects(client.update(sessionId, { set, baseVersion: 1 }), {
    reason: "version-conflict",
  });
  await client.update(sessionId, { set, baseVersion: 2 });

  await client.revoke({ token }, { reason: "replaced", initiatingEntity: "user" });
  const predecessor: Predecessor = { token, baseVersion: 2, continuesLogin: true };
  const next = await client.create({ subject: "ada", loginMarker, predecessor });
  assert.equal(next.session.replacesSessionId, sessionId);
}

async function followAttributes(client: SessionClient): Promise<void> {
  const { token } = await client.create({ subject: "bob", attributes: { role: "admin" } });
  const roles = new EventEmitter();
  const options: FollowOptions = {
    onAttributes: (attributes) => roles.emit(attributes?.get("role") ?? "unknown"),
  };
  const following = client.follow(token, options);
  await Promise.all([
    once(roles, "guest", { signal: AbortSignal.timeout(60_000) }),
    client.updateSubject("bob", { set: { role: "guest" } }),
  ]);
  assert.equal(following.signal.aborted, false);
  following.close();
}
