// What this release stores beyond the earlier one: sessions of 64 KiB, the marks that exempt
// anonymous sessions from eviction, and revocations that found no record. Queues keep its delegation
// tokens. The earlier releases' data includes the events that now have update proofs and device digests.

import { mintSessionId } from "#server/session/token.ts";
import type { SessionClient } from "@coatcheck/client";
import { TouchMode, ValidationOutcome } from "@coatcheck/proto";
import { expect } from "vitest";

import { delegated, rotated } from "../../../kit/deployment/delegation.ts";
import { CURRENT } from "../../support/build.ts";
import type { Instance } from "../../support/deployment.ts";
import type { Steps } from "../../support/fixture.ts";

const tenantId = "acme";

export async function writeAdditions(instance: Instance): Promise<Steps> {
  await using client = await instance.connectSdk();
  await writeEvictionMark(instance);
  await writeUnmatchedRevocation(instance);
  return { ...(await writeDelegations(client, instance)), ...(await writeLargeSession(client)) };
}

async function writeDelegations(client: SessionClient, { build }: Instance): Promise<Steps> {
  // The SDK of a release skips the binding check without the option, and rejects `false`.
  const binding = build === CURRENT ? false : (undefined as never);
  const terms = { audience: ["operator"], lifetimeMs: 7 * 86_400_000, binding } as const;
  async function delegate(subject: string) {
    const { token } = await client.create({ subject, policy: "shop" });
    return { token, job: await delegated(client, token, terms) };
  }
  const [live, raised, ended] = [
    await delegate("dirk"),
    await delegate("edda"),
    await delegate("fay"),
  ];
  const latest = (await rotated(client, live.token, "periodic")).reveal();
  await rotated(client, raised.token, "privilege-change");
  await client.revoke({ token: ended.token });

  return {
    "delegation tokens": async ({ call }) => {
      async function outcomeOf({ job }: { job: string }): Promise<ValidationOutcome> {
        return (await call("validateSession", { tenantId, delegationToken: job })).outcome;
      }
      const { VALID, ROTATED, REVOKED } = ValidationOutcome;
      expect(await Promise.all([live, raised, ended].map(outcomeOf))).toEqual([
        VALID,
        ROTATED,
        REVOKED,
      ]);

      await call("revokeSession", { target: { $case: "token", value: latest } });
      expect(await outcomeOf(live)).toBe(REVOKED);
    },
  };
}

async function writeLargeSession(client: SessionClient): Promise<Steps> {
  const cart = "7".repeat(65_536 - "cart".length);
  const created = await client.create({ subject: "gil", policy: "large", attributes: { cart } });
  const { sessionId } = created.session;

  return {
    "session of 64 KiB": async ({ call }) => {
      const { session } = await call("getSession", { sessionId });
      expect(session?.attributes.get("cart")).toBe(cart);
      const set = new Map([["cart", cart.replaceAll("7", "8")]]);
      expect((await call("updateSession", { sessionId, set })).session?.attributes).toEqual(set);
      return session;
    },
  };
}

/** The touch comes too early to change the last activity. */
async function writeEvictionMark({ call, redis }: Instance): Promise<void> {
  const { token, session } = await call("createSession", { tenantId });
  await call("validateSession", { tenantId, token, touch: TouchMode.TOUCH });
  const [key = ""] = await redis.keys(`shop:*:s:${session?.sessionId ?? ""}`);
  expect(await redis.hget(key, "used")).toBe("1");
}

async function writeUnmatchedRevocation({ call }: Instance): Promise<void> {
  const target = { $case: "sessionId", value: mintSessionId(0) } as const;
  expect((await call("revokeSession", { target })).found).toBe(false);
}
