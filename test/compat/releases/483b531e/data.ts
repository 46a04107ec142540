// What this release stores beyond the earlier one: routine audit trails, the version and order of
// subject updates, replaced sessions with the digests of their replaced private values, and votes.

import type { SessionClient } from "@coatcheck/client";
import { expect } from "vitest";

import { eventually } from "../../../kit/time/eventually.ts";
import type { Instance } from "../../support/deployment.ts";
import type { Steps } from "../../support/fixture.ts";

const policy = "shop";
const CONFLICT = { reason: "version-conflict" };

export async function writeAdditions({ connectSdk, redis }: Instance): Promise<Steps> {
  await using client = await connectSdk();
  const [head = ""] = await redis.keys("shop:*:head");
  await eventually(async () => (await redis.hexists(head, "vote:0")) === 1);
  return {
    ...(await writeRoutineTrails(client)),
    ...(await writeSubjectUpdates(client)),
    ...(await writePredecessor(client)),
  };
}

async function writeRoutineTrails(client: SessionClient): Promise<Steps> {
  const user = (await client.create({ subject: "abel", policy })).session.sessionId;
  await client.update(user, { set: { cart: "7" } });
  const expired = (await client.create({ policy: "brief" })).session.sessionId;

  return {
    "routine trails": async ({ call }) => {
      const pages = [
        await call("listAuditEvents", { sessionId: user }),
        await call("listAuditEvents", { sessionId: user, excludeRoutine: true }),
        await call("listAuditEvents", { sessionId: expired, excludeDenied: true }),
        await call("listAuditEvents", { sessionId: expired, excludeRoutine: true }),
      ];
      expect(pages.map(({ events }) => events.length)).toEqual([2, 1, 2, 0]);
      return pages;
    },
  };
}

async function writeSubjectUpdates(client: SessionClient): Promise<Steps> {
  const { sessionId } = (await client.create({ subject: "bea", policy })).session;
  const promotion = { set: { role: "admin" }, requestId: "promotion-of-bea" };
  await client.updateSubject("bea", promotion);
  await client.updateSubject("bea", { set: { role: "guest" } });

  return {
    "version and order of subject updates": async ({ call, connectSdk }) => {
      await using client = await connectSdk();
      await client.updateSubject("bea", promotion);
      const outdated = client.update(sessionId, { set: promotion.set, baseVersion: 2 });
      await expect(outdated).rejects.toMatchObject(CONFLICT);
      const { session } = await call("getSession", { sessionId });
      expect(session?.attributes.get("role")).toBe("guest");
      expect(session?.subjectUpdateVersion).toBe(3n);
      return session;
    },
  };
}

async function writePredecessor(client: SessionClient): Promise<Steps> {
  const login = { subject: "cleo", policy, privateAttributes: { refresh_token: "spent" } };
  const created = await client.create(login);
  const [token, { sessionId }] = [created.token.reveal(), created.session];
  await client.update(sessionId, { setPrivate: { refresh_token: "renewed" } });
  await client.revoke({ token }, { reason: "replaced", initiatingEntity: "user" });

  return {
    "predecessor with a replaced private value": async ({ connectSdk }) => {
      await using client = await connectSdk();
      await client.updateSubject("cleo", { set: { role: "guest" } });
      const outdated = client.create({ ...login, predecessor: { token, baseVersion: 2 } });
      await expect(outdated).rejects.toMatchObject(CONFLICT);
      const { session } = await client.create({ ...login, predecessor: { token } });
      expect([...(await client.getPrivate(session.sessionId))]).toEqual([
        ["refresh_token", "renewed"],
      ]);
    },
  };
}
