import assert from "node:assert/strict";

import { createSessionClient } from "@coatcheck/client";
import { startTestAuthority } from "@coatcheck/server/testing";

export async function useTestAuthority(): Promise<void> {
  await using authority = await startTestAuthority({
    policies: { single: { maxSessionsPerSubject: 1, limitAction: "deny" } },
    maxStalenessMs: 1_000,
    reflection: true,
    limits: { eventLoopDelayMaxMs: 0 },
    watch: { coalesceMs: 5 },
    connections: { ageMs: 600_000 },
    drainReconnectMs: 10,
  });
  assert.deepEqual([authority.isReady, authority.hasCallers], [true, false]);
  assert.notEqual(await authority.deploymentId(), "");

  await using client = createSessionClient({
    target: `127.0.0.1:${authority.port}`,
    credentials: "plaintext",
    tenantId: "acme",
    clientName: "test",
    deadlineMs: 60_000,
  });
  await client.create({ subject: "ada", policy: "single" });
  await assert.rejects(client.create({ subject: "ada", policy: "single" }), {
    reason: "session-limit-reached",
  });
  assert.equal(authority.stats().sessionsCreated, 1);
}
