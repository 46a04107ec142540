// The registrations and marks for sessions that are still in an old store (P-172), and the digests
// of those marks, which browsers keep in a cookie.

import { hash, randomUUID } from "node:crypto";

import { type ForeignSession, ImportOutcome, type PartialMessage } from "@coatcheck/proto";
import { expect } from "vitest";

import type { Instance } from "../../support/deployment.ts";
import type { Steps } from "../../support/fixture.ts";
import type { Call } from "../../support/wire.ts";
import { withoutSweep } from "../ae8e04c9/data.ts";

type Item = PartialMessage<ForeignSession>;

const { IMPORTED, ENDED } = ImportOutcome;
const [MOVING, CROWDED, CLOSED] = ["moving", "crowded", "closed"];
/** The release's limit on one tenant's marks in a partition. */
const MARKS_MAX = 20_000;

export async function writeMoveMarks(instance: Instance): Promise<Steps> {
  await instance.call("registerMigration", { tenantIds: [MOVING, CROWDED, CLOSED] });
  return { ...(await writeMarks(instance)), ...(await exceedLimit(instance)) };
}

async function writeMarks({ call, redis }: Instance): Promise<Steps> {
  const tenantId = MOVING;
  await call("revokeSubjectSessions", { tenantId, subject: "ada" });
  await call("updateSubjectSessions", { tenantId, subject: "bob", set: role("guest") });
  for (const scope of [{ tenantId, clientId: "kiosk" }, { tenantId: CLOSED }])
    await withoutSweep(redis, async () => await call("revokeTenantSessions", scope));
  const { refusal } = await move(call, tenantId, { subject: "ada" });

  return {
    "move marks": async ({ call }) => {
      const results = [
        await move(call, tenantId, { subject: "ada" }),
        await move(call, tenantId, { subject: "bob", attributes: role("admin") }),
        await move(call, tenantId, { subject: "cy", clientId: "kiosk" }),
        await move(call, CLOSED, { subject: "cy" }),
        await move(call, tenantId, { subject: "bob", attributes: role("guest") }),
        await move(call, tenantId, { subject: "cy" }),
      ];
      const outcomes = results.map(({ outcome }) => outcome);
      expect(outcomes).toEqual([ENDED, ENDED, ENDED, ENDED, IMPORTED, IMPORTED]);
      return results.map((result) => result.refusal);
    },
    "digest of a refused move": async ({ call }) => {
      const { outcome } = await move(call, tenantId, {
        subject: "ada",
        marksDigest: refusal?.marksDigest,
      });
      expect(outcome).toBe(IMPORTED);
    },
    "registration of a migration": async ({ call }) => {
      await call("revokeSubjectSessions", { tenantId, subject: "dan" });
      expect((await move(call, tenantId, { subject: "dan" })).outcome).toBe(ENDED);
    },
  };
}

/** Raises the tenant's counters to the limit, so that the release cannot store the next mark. */
async function exceedLimit({ call, redis }: Instance): Promise<Steps> {
  for (const key of await redis.keys("shop:*}:l"))
    await redis.hset(key, `marks:${hash("sha1", CROWDED)}`, MARKS_MAX);
  await call("revokeSubjectSessions", { tenantId: CROWDED, subject: "eve" });

  return {
    "move mark above the limit": async ({ call }) => {
      const { refusal } = await move(call, CROWDED, { subject: "eve" });
      expect(refusal?.overLimit).toBe(true);
      return refusal;
    },
  };
}

function role(name: string): Map<string, string> {
  return new Map([["role", name]]);
}

async function move(
  call: Call,
  tenantId: string,
  { marksDigest, ...session }: NonNullable<Item["session"]> & NonNullable<Item["move"]>,
) {
  const items = [{ foreignId: randomUUID(), session, move: { marksDigest } }];
  const { results } = await call("importSessions", { tenantId, items });
  return results[0] ?? expect.unreachable();
}
