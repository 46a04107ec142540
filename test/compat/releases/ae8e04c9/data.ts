// What this release stores beyond the earlier one. Its attributes are all encrypted.

import { randomUUID } from "node:crypto";

import { ImportOutcome, SessionState, ValidationOutcome } from "@coatcheck/proto";
import type { Redis } from "ioredis";
import { expect } from "vitest";

import { eventually } from "../../../kit/time/eventually.ts";
import type { Instance } from "../../support/deployment.ts";
import { without, type Steps } from "../../support/fixture.ts";
import type { Call } from "../../support/wire.ts";
import { idOf, login, WHY, type Tokens } from "../12c9e9ef/data.ts";

const { VALID, REVOKED } = ValidationOutcome;
const tenantId = "acme";

export async function writeAdditions({ call, redis }: Instance) {
  const recovery = await writeRecovery(call);
  const imports = await writeImports(call);
  const tokens = await writeCutoffs(call, redis);
  const steps: Steps = {
    statistics: readStatistics,
    search: async ({ call }) => {
      const { sessions } = await call("findSessions", { tenantId, state: SessionState.ACTIVE });
      expect(sessions.length).toBeGreaterThan(5);
      return sessions.sort((left, right) => left.sessionId.localeCompare(right.sessionId));
    },
    ...imports,
    ...recovery,
  };
  return { tokens, steps };
}

async function writeRecovery(call: Call): Promise<Steps> {
  const created = await call("createSession", { ...login("heidi"), policy: "recoverable" });
  const sessionId = idOf(created.token);
  await eventually(
    async () => (await call("getSession", { sessionId })).session?.state === SessionState.EXPIRED,
  );
  const recovered = await call("recoverSession", { recoveryToken: created.recoveryToken });
  expect(recovered.outcome).toBe(VALID);
  const other = await call("createSession", { ...login("ivan"), policy: "recoverable" });

  return {
    "recovery token": async ({ call }) => {
      const { outcome, session } = await call("recoverSession", {
        recoveryToken: other.recoveryToken,
      });
      expect(outcome).toBe(VALID);
      return { attributes: session?.attributes, replaces: session?.replacesSessionId };
    },
    "recovery chain": async ({ call }) => {
      const target = { $case: "sessionId", value: sessionId } as const;
      const { recoveredSessionId } = await call("revokeSession", { target });
      expect(recoveredSessionId).toBe(idOf(recovered.token));
      return recoveredSessionId;
    },
  };
}

async function writeImports(call: Call): Promise<Steps> {
  const [waiting, exchanged, revoked] = [randomUUID(), randomUUID(), randomUUID()];
  const items = [waiting, exchanged, revoked].map((foreignId) => ({
    foreignId,
    session: { subject: "judy", attributes: new Map([["locale", "de"]]) },
  }));
  const { results } = await call("importSessions", { tenantId, items });
  expect(results).toMatchObject(
    items.map(() => ({ outcome: ImportOutcome.IMPORTED, error: undefined })),
  );
  await call("exchangeSession", { tenantId, foreignId: exchanged, requestId: randomUUID() });
  await call("revokeImportedSession", { tenantId, foreignId: revoked });

  return {
    "import mappings": async ({ call }) =>
      await call("importSessions", { tenantId, items, dryRun: true }),
    "imported session": async ({ call }) => {
      const request = { tenantId, foreignId: waiting, requestId: randomUUID() };
      const { sessionId, rotation } = await call("exchangeSession", request);
      expect(rotation?.outcome).toBe(VALID);
      return { sessionId, attributes: rotation?.session?.attributes };
    },
  };
}

async function writeCutoffs(call: Call, redis: Redis): Promise<Tokens> {
  async function create(tenant: string, clientId: string): Promise<string> {
    return (await call("createSession", { ...login(randomUUID()), tenantId: tenant, clientId }))
      .token;
  }
  const [ofTenant, ofClient, older] = [
    await create("globex", "web"),
    await create(tenantId, "kiosk"),
    await create("initech", "web"),
  ];
  const createdAt = (await call("getSession", { sessionId: idOf(older) })).session?.createdAt;
  const createdBefore = { seconds: (createdAt?.seconds ?? 0n) + 1n };
  await eventually(() => Date.now() > Number(createdBefore.seconds) * 1000);
  for (const scope of [
    { tenantId: "globex" },
    { tenantId, clientId: "kiosk" },
    { tenantId: "initech", createdBefore },
  ]) {
    await withoutSweep(redis, async () => await call("revokeTenantSessions", { ...scope, ...WHY }));
  }
  return {
    "ended with its tenant": [ofTenant, REVOKED],
    "ended with its client": [ofClient, REVOKED],
    "ended by its age": [older, REVOKED],
    "created after its tenant's cutoff": [await create("globex", "web"), VALID],
  };
}

/**
 * Revokes, and cancels the background sweep that would write the sessions' ends and delete the key
 * `d`. Only the cutoff then ends them. A sweep can be delayed by 10 s at most.
 */
export async function withoutSweep(redis: Redis, revoke: () => Promise<unknown>): Promise<void> {
  const heads = await redis.keys("shop:*:head");
  for (const head of heads) {
    await eventually(async () => (await redis.hexists(head, "settling")) === 0);
  }
  for (const head of heads) {
    const generation = (await redis.hget(head, "gen")) ?? "";
    await redis.hset(head, "settling", `${generation} 0 0 ${Date.now() + 9_900}`);
  }
  await revoke();
  for (const head of heads) await redis.hdel(head, "settling");
}

async function readStatistics({ call }: Instance): Promise<unknown> {
  const results = [];
  for (const tenant of ["", tenantId]) {
    // Midnight may pass during the test, so only the days with logins are compared.
    const { activeSessions, days } = await call("getStats", { days: 3, tenantId: tenant });
    const busy = days.filter(({ created }) => created > 0n);
    expect(busy).not.toEqual([]);
    results.push({ activeSessions, days: without(["partial"], busy) });
  }
  return results;
}
