// What this release stores beyond the earlier one: private and large attributes, and the index of
// OpenID Connect logins.

import { RotationTrigger, ValidationOutcome } from "@coatcheck/proto";
import { expect } from "vitest";

import type { Instance } from "../../support/deployment.ts";
import { without, type Steps } from "../../support/fixture.ts";
import type { Call } from "../../support/wire.ts";
import { idOf, login } from "../12c9e9ef/data.ts";

const tenantId = "acme";

export async function writeAdditions({ call }: Instance): Promise<Steps> {
  return { ...(await writeAttributes(call)), ...(await writeProviderLogins(call)) };
}

async function writeAttributes(call: Call): Promise<Steps> {
  const attributes = new Map([["cart", "7".repeat(20_000)]]);
  const privateAttributes = new Map([["refresh_token", "Zoë’s"]]);
  const visitor = await call("createSession", { tenantId, policy: "shop", privateAttributes });
  const { token } = await call("rotateSession", {
    token: visitor.token,
    trigger: RotationTrigger.LOGIN,
    bindSubject: "nina",
    attributes,
  });
  const sessionId = idOf(token);
  const setPrivate = new Map([["id_token", "second"]]);
  await call("updateSession", { sessionId, setPrivate });

  return {
    "private and large attributes": async ({ call }) => {
      const read = await call("getSession", { sessionId, includePrivate: true });
      expect(read.session?.attributes).toEqual(attributes);
      expect(read.privateAttributes?.entries).toEqual(
        new Map([...privateAttributes, ...setPrivate]),
      );
      return without(["age"], read);
    },
    "export of a subject": async ({ call }) => {
      const exported = await call("exportSubject", { tenantId, subject: "nina" });
      function exportOf(id: string) {
        return exported.sessions.find(({ session }) => session?.sessionId === id);
      }
      expect(exportOf(sessionId)?.privateAttributeNames).toHaveLength(2);
      return [exportOf(sessionId), exportOf(idOf(visitor.token))];
    },
  };
}

async function writeProviderLogins(call: Call): Promise<Steps> {
  const seconds = BigInt(Math.floor(Date.now() / 1000));
  function provider(subject: string, sessionId: string, issuedAt = { seconds }) {
    return { issuer: "https://id.example", clientId: "shop", subject, sessionId, issuedAt };
  }
  async function logIn(call: Call, subject: string, sid: string): Promise<string> {
    const earlier = provider(subject, sid, { seconds: seconds - 60n });
    return (await call("createSession", { ...login(subject), provider: earlier })).token;
  }
  const [bySid, bySub] = [await logIn(call, "olga", "one"), await logIn(call, "olga", "two")];
  await call("revokeProviderSessions", { tenantId, logout: provider("", "ended") });

  return {
    "provider index": async ({ call }) => {
      const { session } = await call("getSession", { sessionId: idOf(bySid) });
      for (const [token, logout] of [
        [bySid, provider("", "one")],
        [bySub, provider("olga", "")],
      ] as const) {
        const { sessions } = await call("revokeProviderSessions", { tenantId, logout });
        expect(sessions.map(({ sessionId }) => sessionId)).toContain(idOf(token));
        const { outcome } = await call("validateSession", { tenantId, token });
        expect(outcome).toBe(ValidationOutcome.REVOKED);
      }
      return session;
    },
    "provider's earlier logout": async ({ call }) => {
      await expect(logIn(call, "paul", "ended")).rejects.toThrow("FAILED_PRECONDITION");
    },
  };
}
