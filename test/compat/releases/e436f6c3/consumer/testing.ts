import assert from "node:assert/strict";

import { createSessionClient, type SessionClient } from "@coatcheck/client";
import { type TokenRefresher, tokenRefresher } from "@coatcheck/client/oidc";
import { ManualClock, startTestAuthority } from "@coatcheck/server/testing";

export async function useTestAuthority(): Promise<void> {
  const clock = new ManualClock();
  await using authority = await startTestAuthority({
    clock,
    noWriteStreams: true,
    policies: { default: { maxPrivateAttributeBytes: 1_024 } },
    limits: { eventLoopDelayMaxMs: 0 },
  });
  await using client = createSessionClient({
    target: authority.address,
    credentials: "plaintext",
    tenantId: "acme",
    clientName: "test",
    deadlineMs: 60_000,
    clock,
  });
  await client.ready();
  const { token, session } = await client.create({ privateAttributes: { access_token: "old" } });
  await refreshTokens(client, session.sessionId);

  authority.startOutage();
  await assert.rejects(client.get(session.sessionId), { reason: "store-unavailable" });
  authority.endOutage();

  await clock.advance(31 * 60_000);
  const result = await client.validate(token);
  assert.equal(result.kind === "invalid" && result.outcome, "expired-idle");
}

async function refreshTokens(client: SessionClient, sessionId: string): Promise<void> {
  const tokensOf: TokenRefresher = tokenRefresher(client, {
    isDue: (secrets) => secrets.get("access_token") === "old",
    refresh: () => Promise.resolve({ access_token: "new", refresh_token: undefined }),
    leaseKey: "shop/refresh",
    leaseMs: 30_000,
  });
  assert.deepEqual([...(await tokensOf(sessionId, { waitMs: 60_000 }))], [["access_token", "new"]]);
}
