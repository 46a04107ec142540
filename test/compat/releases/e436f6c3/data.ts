// What this release stores beyond the earlier one: labels, ceilings of the idle timeout, changes of
// all of a subject's sessions, and the login markers that applications keep.

import type { Session, SessionClient } from "@coatcheck/client";
import { expect } from "vitest";

import type { Instance } from "../../support/deployment.ts";
import type { Steps } from "../../support/fixture.ts";

const MINUTE_MS = 60_000;
const policy = "shop";

export async function writeAdditions({ connectSdk }: Instance): Promise<Steps> {
  await using client = await connectSdk();
  return {
    ...(await writeLabels(client)),
    ...(await writeIdleTimeouts(client)),
    ...(await writeSubjectUpdate(client)),
    ...(await writeLoginMarker(client)),
  };
}

/** Each build has its own class for the attributes, and instances of two classes are never equal. */
function comparable(session: Session): object {
  return { ...session, attributes: [...session.attributes] };
}

async function writeLabels(client: SessionClient): Promise<Steps> {
  const label = "Zoë’s label";
  const created = await client.create({ subject: "vera", policy, clientId: "web", label });
  const visitor = await client.create({ policy, clientId: "web" });
  await client.rotate(visitor.token, { trigger: "login", bindSubject: "walt", label });
  await client.create({ subject: "vera", policy, clientId: "tv", label });
  await client.revoke({ token: created.token });

  return {
    labels: async ({ connectSdk }) => {
      await using client = await connectSdk();
      const found = await client.lookup(label, { clientId: "web" });
      const states = found.sessions.map(({ subject, state }) => `${subject} ${state}`);
      expect(states.sort()).toEqual(["vera revoked", "walt active"]);
      return { ...found, sessions: found.sessions.map(comparable) };
    },
  };
}

async function writeIdleTimeouts(client: SessionClient): Promise<Steps> {
  const ids: string[] = [];
  for (const lifetime of [
    { idleTimeoutMs: 15 * MINUTE_MS, maxIdleTimeoutMs: 25 * MINUTE_MS },
    {},
  ]) {
    const { sessionId } = (await client.create({ subject: "xena", policy, ...lifetime })).session;
    await client.update(sessionId, { idleTimeoutMs: 20 * MINUTE_MS });
    ids.push(sessionId);
  }

  return {
    "idle timeouts and ceilings": async ({ connectSdk }) => {
      await using client = await connectSdk();
      const stored = await Promise.all(ids.map((id) => client.get(id)));
      for (const { idleExpiresAtMs, lastSeenAtMs } of stored) {
        expect(idleExpiresAtMs).toBe(lastSeenAtMs + 20 * MINUTE_MS);
      }
      const raised = await Promise.all(
        ids.map((id) => client.update(id, { idleTimeoutMs: 60 * MINUTE_MS })),
      );
      // Only the policy limits a session without a ceiling.
      expect(raised.map((each) => each.idleTimeoutMs)).toEqual([25 * MINUTE_MS, 30 * MINUTE_MS]);
      return stored.map(comparable);
    },
  };
}

async function writeSubjectUpdate(client: SessionClient): Promise<Steps> {
  const attributes = { role: "admin", team: "red" };
  const { sessionId } = (await client.create({ subject: "yuri", policy, attributes })).session;
  await client.updateSubject("yuri", { set: { role: "guest" }, remove: ["team"] });

  return {
    "update of a subject": async ({ connectSdk }) => {
      await using client = await connectSdk();
      const session = await client.get(sessionId);
      expect([...session.attributes]).toEqual([["role", "guest"]]);
      return comparable(session);
    },
  };
}

async function writeLoginMarker(client: SessionClient): Promise<Steps> {
  const loginMarker = await client.beginLogin();

  return {
    "login marker from before a restart": async ({ connectSdk }) => {
      await using client = await connectSdk();
      await expect(client.create({ subject: "zack", loginMarker })).rejects.toMatchObject({
        reason: "behind",
        metadata: new Map([["login_marker", "unchecked"]]),
      });
    },
  };
}
