// What gateways and services keep across an upgrade of the authority: header tokens, the names of
// their keys, the proofs of session tokens, and the times at which touches are due.

import { createHash } from "node:crypto";

import { RotationTrigger, ValidationOutcome } from "@coatcheck/proto";
import { expect } from "vitest";

import type { Instance } from "../../support/deployment.ts";
import type { Steps } from "../../support/fixture.ts";

const { VALID, ROTATED, REVOKED } = ValidationOutcome;
const tenantId = "acme";
const FOR_HEADER = { tenantId, audience: ["operator"], forHeader: true };

export async function writeAdditions(instance: Instance): Promise<Steps> {
  return {
    ...(await writeHeaderToken(instance)),
    ...(await writeProofs(instance)),
    ...(await writeTouchSchedule(instance)),
  };
}

async function writeHeaderToken({ call }: Instance): Promise<Steps> {
  const { token } = await call("createSession", { tenantId, subject: "ida", policy: "shop" });
  const issued = await call("delegateSession", { ...FOR_HEADER, token });
  const { delegationToken, delegationKey } = issued;

  return {
    "header token": async ({ call }) => {
      const again = await call("delegateSession", { ...FOR_HEADER, token });
      expect(again).toMatchObject({ outcome: VALID, delegationToken, delegationKey });
      // More than the default lifetime of an hour.
      expect(again.renewIn?.seconds).toBeGreaterThan(3_600n);
      const sync = await call("syncRevocations", { clientName: "shop" });
      expect(sync.delegationKeys).toEqual([delegationKey]);
      const received = { tenantId, delegationToken };
      expect(await call("validateSession", received)).toMatchObject({
        outcome: VALID,
        delegationKey,
      });

      await call("revokeSession", { target: { $case: "token", value: token } });
      expect((await call("validateSession", received)).outcome).toBe(REVOKED);
    },
  };
}

async function writeProofs({ call }: Instance): Promise<Steps> {
  async function proveAndRotate(subject: string, trigger: RotationTrigger) {
    const { token } = await call("createSession", { tenantId, subject, policy: "rare" });
    const { tokenProof } = await call("validateSession", { tenantId, token, wantsProof: true });
    await call("rotateSession", { token, trigger });
    return { tenantId, token, tokenProof };
  }
  const periodic = await proveAndRotate("jan", RotationTrigger.PERIODIC);
  const raised = await proveAndRotate("kai", RotationTrigger.PRIVILEGE_CHANGE);

  return {
    "token proofs": async ({ call }) => {
      for (const [request, outcome] of [
        [periodic, VALID],
        [{ ...periodic, tokenProof: undefined }, ROTATED],
        [raised, ROTATED],
      ] as const) {
        expect((await call("validateSession", request)).outcome).toBe(outcome);
        expect((await call("delegateSession", { ...FOR_HEADER, ...request })).outcome).toBe(
          outcome,
        );
      }
    },
  };
}

async function writeTouchSchedule({ call }: Instance): Promise<Steps> {
  const { token, session } = await call("createSession", {
    tenantId,
    subject: "lea",
    policy: "rare",
  });

  return {
    "touch schedule": async ({ call }) => {
      const { touchDueIn } = await call("validateSession", { tenantId, token });
      const tokenSha256 = createHash("sha256").update(token).digest();
      const { schedule } = await call("touchSessions", {
        items: [{ sessionId: session?.sessionId, tokenSha256 }],
      });
      for (const due of [touchDueIn, schedule?.touchDueIn[0]])
        expect(due?.seconds).toBeGreaterThan(0n);
    },
  };
}
