// The members that this release added to results are required, so a result fits the program's types.
// docs/operations/upgrading.md lists the cases in which a later release wins.

import assert from "node:assert/strict";

import type { SessionClient, TenantSessions } from "@coatcheck/client";

interface Health {
  coveredTenants: number | "*";
  awaitedEnds: { sessions: number };
  counters: { refusalsReported: number; refusalsDropped: number };
}

function remainingMs({ holdsForMs }: { holdsForMs: number }): number {
  return holdsForMs;
}

export async function useResults(client: SessionClient, tenant: TenantSessions): Promise<void> {
  const { token } = await client.create({ subject: "fay" });
  const results = [await client.validate(token), await tenant.validate(token)];
  for (const result of results) assert.ok(result.kind === "valid" && remainingMs(result) >= 0);

  const health: Health = client.status();
  assert.deepEqual([health.coveredTenants, health.counters.refusalsDropped], [1, 0]);
}
