import { randomUUID } from "node:crypto";

import { RevocationReason, SessionState, ValidationOutcome } from "@coatcheck/proto";
import { beforeEach, describe, expect, it } from "vitest";

import { failure } from "../../kit/clients/session-api.ts";
import { suiteDeployment } from "../../kit/deployment/vitest.ts";

let subject = "";
const { api } = await suiteDeployment().startAuthority({
  policies: {
    strict: { maxSessionsPerSubject: 1, limitAction: "deny" },
    recoverable: { recoveryWindowMs: 600_000 },
  },
});

beforeEach(() => {
  subject = randomUUID();
});

describe("CreateSession", () => {
  it("returns a session with all the requested fields, and a token that validates", async () => {
    const created = await api.create({
      subject,
      clientId: "web",
      device: { id: "d1", name: "Phone", ipAddress: "192.0.2.1", userAgent: "UA" },
      origin: "login/pod-1",
      aal: 2,
      amr: ["pwd", "otp"],
      authenticatedAt: { seconds: 1_700_000_000n, nanos: 5_000_000 },
      attributes: new Map([
        ["b", "2"],
        ["a", "1"],
      ]),
      actor: "support",
    });

    expect(created.session).toMatchObject({
      tenantId: "acme",
      subject,
      state: SessionState.ACTIVE,
      version: 1n,
      policy: "default",
      clientId: "web",
      origin: "login/pod-1",
      device: { id: "d1", name: "Phone", ipAddress: "192.0.2.1", userAgent: "UA" },
      aal: 2,
      amr: ["pwd", "otp"],
      authenticatedAt: { seconds: 1_700_000_000n, nanos: 5_000_000 },
      actor: "support",
      replacesSessionId: "",
      ended: undefined,
    });
    expect(created.session?.attributes).toEqual(
      new Map([
        ["a", "1"],
        ["b", "2"],
      ]),
    );
    expect(created.token).toMatch(/^cc1_[0-9a-f]{2}[0-9A-Za-z]{71}$/);
    expect(created.token).toContain(created.session?.sessionId);
    expect(created.recoveryToken).toBe("");
    expect((await api.validate(created.token)).outcome).toBe(ValidationOutcome.VALID);
  });

  it("returns a recovery token if the policy allows recovery, and that token does not validate as a session token", async () => {
    const created = await api.create({ subject, policy: "recoverable" });

    expect(created.recoveryToken).toMatch(/^ccr1_[0-9a-f]{2}[0-9A-Za-z]{71}$/);
    expect((await api.validate(created.recoveryToken)).outcome).toBe(ValidationOutcome.MALFORMED);
  });

  it("refuses a policy that is not configured", async () => {
    expect(await failure(api.create({ subject, policy: "nosuch" }))).toMatchObject({
      code: "INVALID_ARGUMENT",
      reason: "UNKNOWN_POLICY",
    });
  });

  it("rejects a session beyond the limit if the limit action is deny (S-10)", async () => {
    await api.create({ subject, policy: "strict" });

    expect(await failure(api.create({ subject, policy: "strict" }))).toMatchObject({
      code: "FAILED_PRECONDITION",
      reason: "SESSION_LIMIT_REACHED",
      message: expect.stringContaining("max_sessions_per_subject (active sessions: 1)") as string,
    });
  });

  it("returns the ids of the sessions that it evicted to stay within the subject's limit (S-10)", async () => {
    const login = { subject, policy: "web" };
    const first = await api.create(login);
    await api.create(login);
    await api.create(login);
    const fourth = await api.create(login);

    expect(fourth.evicted).toEqual([first.session?.sessionId]);
    const response = await api.validate(first.token);
    expect(response.outcome).toBe(ValidationOutcome.REVOKED);
    expect(response.ended?.reason).toBe(RevocationReason.LIMIT_EXCEEDED);
  });

  it("creates an anonymous session, which cannot be listed by its empty subject", async () => {
    const created = await api.create({ subject: "" });

    expect((await api.validate(created.token)).session?.subject).toBe("");
    expect((await failure(api.list({ subject: "" }))).metadata).toMatchObject({ field: "subject" });
  });
});
