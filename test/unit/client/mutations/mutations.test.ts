import { describe, expect, it } from "vitest";

import {
  batch,
  createHarness,
  ended,
  PARTITION,
  RECOVERY_TOKEN,
  SESSION_ID,
  TOKEN,
} from "../support/client-harness.ts";
import { authorityError } from "../support/fake-transport.ts";
import { L_MS, rev, session } from "../support/fixtures.ts";

const RECOVERED_ID = "07aaaaaaaaaaaaaaaaaaaaaa";
const REVOKED = {
  found: true,
  alreadyRevoked: false,
  revision: rev(1, 1, PARTITION),
  achieved: "committed",
  effectiveWithinMs: 3_000,
} as const;

describe("a recovery", () => {
  it("returns a new session, and the old token is then reported as rotated locally", async () => {
    await using harness = await createHarness();
    await harness.warm();
    harness.transport.recoverReply = {
      outcome: "valid",
      session: session({ sessionId: RECOVERED_ID }),
      token: "cc1_new",
      recoveryToken: "ccr1_new",
      evicted: [],
      revision: rev(1, 1, PARTITION),
      ended: undefined,
    };

    const recovery = await harness.client.recover(RECOVERY_TOKEN);

    if (recovery.kind !== "recovered") throw new Error(recovery.kind);
    expect(recovery.session.sessionId).toBe(RECOVERED_ID);
    expect(recovery.recoveryToken?.reveal()).toBe("ccr1_new");
    expect(JSON.stringify(recovery)).not.toContain("1_new");
    expect(harness.transport.recoveries).toEqual([
      { tenantId: "acme", recoveryToken: RECOVERY_TOKEN, requestId: "request" },
    ]);
    expect(await harness.validate()).toMatchObject({ kind: "invalid", outcome: "rotated" });
  });

  it("that is refused returns a result instead of throwing", async () => {
    await using harness = await createHarness();
    const { client, transport } = harness;
    const refused = { token: "", recoveryToken: "", evicted: [], session: undefined };
    const end = { reason: "admin", atMs: 1, initiatingEntity: "admin", reasonUser: "" } as const;
    transport.recoverReply = { ...refused, outcome: "revoked", revision: undefined, ended: end };
    expect(await client.recover(RECOVERY_TOKEN)).toEqual({
      kind: "invalid",
      outcome: "revoked",
      ended: end,
    });

    transport.recoverReply = authorityError("session-still-live");
    expect(await client.recover(RECOVERY_TOKEN)).toEqual({ kind: "live" });
    transport.recoverReply = authorityError("recovery-not-allowed");
    await expect(client.recover(RECOVERY_TOKEN)).rejects.toMatchObject({
      reason: "recovery-not-allowed",
    });
  });

  it.each(["", TOKEN, RECOVERY_TOKEN.slice(1), RECOVERY_TOKEN.replace("_0", "_1")])(
    "is not sent for a malformed recovery token: %j",
    async (text) => {
      await using harness = await createHarness();

      expect(await harness.client.recover(text)).toEqual({ kind: "invalid", outcome: "malformed" });
      expect(harness.transport.recoveries).toEqual([]);
    },
  );

  it("also ends the new session locally if the old id is then revoked", async () => {
    await using harness = await createHarness();
    await harness.warm();
    harness.transport.revokeReply = { ...REVOKED, recoveredAs: SESSION_ID };

    await harness.client.revoke({ sessionId: RECOVERED_ID }, { reason: "admin" });

    expect(await harness.validate()).toMatchObject({ kind: "invalid", outcome: "revoked" });
  });
});

describe("the client's own mutations", () => {
  it("end a session locally before revoke resolves", async () => {
    await using harness = await createHarness();
    await harness.warm();
    const events: string[] = [];
    harness.client.onRevoked(({ target }) => events.push(target.kind));
    harness.transport.revokeReply = REVOKED;
    await harness.client.revoke({ token: TOKEN }, { reason: "user-logout" });

    expect(await harness.validate()).toMatchObject({ kind: "invalid", outcome: "revoked" });
    harness.transport.emit(batch(0, 1, ended(1)));
    expect(events).toEqual(["session"]);
  });

  it("with an unknown outcome drop the cached entry", async () => {
    await using harness = await createHarness();
    await harness.warm();
    harness.transport.revokeReply = authorityError("timeout");

    await expect(harness.client.revoke({ token: TOKEN })).rejects.toMatchObject({
      reason: "timeout",
      applied: "unknown",
    });
    expect(harness.client.peek(TOKEN)).toBeUndefined();
  });

  it("extend the deadline of EVERYWHERE to the propagation time that the authority reports", async () => {
    await using harness = await createHarness();
    const { client, transport } = harness;
    transport.revokeReply = { ...REVOKED, effectiveWithinMs: 40_000 };

    await client.revoke({ token: TOKEN }, { propagation: "everywhere" });
    await client.revoke({ token: TOKEN }, { propagation: "everywhere" });
    await client.revoke({ token: TOKEN });

    const [first = 0, second = 0, committed = 0] = transport.revokeDeadlines;
    // With the setup in docs/guarantees.md: L, plus 5 s in which a replaced primary may
    // respond.
    expect(first).toBeGreaterThan(L_MS + 5_000);
    expect(second).toBeGreaterThan(40_000);
    expect(committed).toBe(1_000);
  });

  it("do not send a malformed token", async () => {
    await using harness = await createHarness();

    expect(await harness.client.revoke({ token: "x" })).toMatchObject({ found: false });
    expect(await harness.client.rotate("x", { trigger: "login" })).toEqual({
      kind: "invalid",
      outcome: "malformed",
    });
    expect(harness.transport.revokes).toEqual([]);
  });

  it("report the old token of a session that was bound to a subject as rotated", async () => {
    await using harness = await createHarness();
    await harness.warm();
    harness.transport.rotateReply = {
      outcome: "valid",
      session: session({ sessionId: "00aaaaaaaaaaaaaaaaaaaaaa" }),
      token: "cc1_new",
      recoveryToken: "",
      previousValidForMs: 0,
      revision: undefined,
      replacedRevision: rev(1, 1, PARTITION),
      ended: undefined,
    };
    const rotation = await harness.client.rotate(TOKEN, { trigger: "login", bindSubject: "alice" });

    expect(JSON.stringify(rotation)).not.toContain("cc1_new");
    expect(await harness.validate()).toMatchObject({ kind: "invalid", outcome: "rotated" });
  });

  it("end the sessions that a creation evicted", async () => {
    await using harness = await createHarness();
    await harness.warm();
    harness.transport.createReply = {
      session: session({ sessionId: "07aaaaaaaaaaaaaaaaaaaaaa" }),
      token: "cc1_new",
      recoveryToken: "",
      evicted: [SESSION_ID],
      revision: rev(1, 1, PARTITION),
    };
    const created = await harness.client.create({ subject: "alice" });

    expect(created.token.reveal()).toBe("cc1_new");
    expect(harness.transport.creates).toMatchObject([{ requestId: "request", tenantId: "acme" }]);
    expect(await harness.validate()).toMatchObject({ ended: { reason: "limit-exceeded" } });
  });

  it("apply a tenant revocation locally before its event arrives", async () => {
    await using harness = await createHarness();
    await harness.warm();
    const events: string[] = [];
    harness.client.onRevoked(({ target }) => events.push(target.kind));
    const reply = {
      matchedEstimate: 1,
      sampled: false,
      revisions: [rev(1, 1, PARTITION)],
      achieved: "committed",
      effectiveWithinMs: 3_000,
    } as const;
    harness.transport.revokeTenantReply = reply;

    expect(await harness.client.revokeTenant({ dryRun: true })).toEqual(reply);
    expect(harness.client.peek(TOKEN)?.kind).toBe("valid");
    await harness.client.revokeTenant({ clientId: "another" });
    expect(harness.client.peek(TOKEN)?.kind).toBe("valid");
    await harness.client.revokeTenant();

    expect(harness.client.peek(TOKEN)).toBeUndefined();
    expect(events).toEqual(["tenant", "tenant"]);
  });

  it.each([
    ["by creation time, which the authority may have lowered", { createdBeforeMs: 1 }],
    ["with an unknown outcome", {}],
  ])("drop every cached session after a tenant revocation %s", async (_, options) => {
    await using harness = await createHarness();
    await harness.warm();
    const isKnown = "createdBeforeMs" in options;
    harness.transport.revokeTenantReply = isKnown
      ? {
          ...{ matchedEstimate: 0, sampled: false, achieved: "committed" as const },
          ...{ effectiveWithinMs: 3_000, revisions: [rev(1, 1, PARTITION)] },
        }
      : authorityError("timeout");

    const call = harness.client.revokeTenant(options);
    if (isKnown) await call;
    else await expect(call).rejects.toMatchObject({ applied: "unknown" });

    expect(harness.client.peek(TOKEN)).toBeUndefined();
  });

  it("revoke a subject's sessions except the exempted one", async () => {
    await using harness = await createHarness();
    await harness.warm();
    harness.transport.revokeSubjectReply = {
      revokedCountEstimate: 1,
      revision: rev(1, 1, PARTITION),
      achieved: "committed",
      effectiveWithinMs: 3_000,
    };
    await harness.client.revokeSubject("alice", { exceptSessionId: SESSION_ID });
    expect(harness.client.peek(TOKEN)?.kind).toBe("valid");

    harness.transport.revokeSubjectReply = {
      ...harness.transport.revokeSubjectReply,
      revision: rev(2, 1, PARTITION),
    };
    await harness.client.revokeSubject("alice");
    expect(harness.client.peek(TOKEN)).toBeUndefined();
    await expect(
      harness.client.revokeSubject("alice", { exceptSessionId: SESSION_ID, deviceId: "d" }),
    ).rejects.toThrow(TypeError);
  });
});
