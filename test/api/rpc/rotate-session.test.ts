import { randomUUID } from "node:crypto";

import { RotationTrigger, ValidationOutcome } from "@coatcheck/proto";
import { beforeEach, describe, expect, it } from "vitest";

import { failure } from "../../kit/clients/session-api.ts";
import { suiteDeployment } from "../../kit/deployment/vitest.ts";

let subject = "";
const { api } = await suiteDeployment().startAuthority({
  policies: { recoverable: { recoveryWindowMs: 600_000 } },
});

beforeEach(() => {
  subject = randomUUID();
});

describe("RotateSession", () => {
  it("replaces the token, and accepts the previous one during the grace period", async () => {
    const { token } = await api.create({ subject });

    const rotated = await api.rotate({ token, trigger: RotationTrigger.PERIODIC });

    expect(rotated.outcome).toBe(ValidationOutcome.VALID);
    expect(rotated.previousValidFor).toEqual({ seconds: 30n, nanos: 0 });
    const previous = await api.validate(token);
    expect(previous).toMatchObject({ outcome: ValidationOutcome.VALID, superseded: true });
    expect(Number(previous.validFor?.seconds)).toBeLessThanOrEqual(30);
    expect(await api.validate(rotated.token)).toMatchObject({ superseded: false });
  });

  it("returns the same successor to concurrent tabs", async () => {
    const { token } = await api.create({ subject });

    const tabs = await Promise.all(
      Array.from({ length: 8 }, () => api.rotate({ token, trigger: RotationTrigger.PERIODIC })),
    );

    expect(new Set(tabs.map((tab) => tab.token)).size).toBe(1);
  });

  it("invalidates the old token at login, and upgrades the authentication data (S-06)", async () => {
    const { token, session } = await api.create({ subject, aal: 1, amr: ["pwd"] });
    const seconds = BigInt(Math.floor(Date.now() / 1000));

    const rotated = await api.rotate({
      token,
      trigger: RotationTrigger.REAUTHENTICATION,
      aal: 2,
      amr: ["pwd", "otp"],
      authenticatedAt: { seconds, nanos: 0 },
    });

    expect(rotated.session).toMatchObject({
      sessionId: session?.sessionId,
      absoluteExpiresAt: session?.absoluteExpiresAt,
      aal: 2,
      amr: ["pwd", "otp"],
      version: 2n,
    });
    expect((await api.validate(token)).outcome).toBe(ValidationOutcome.ROTATED);
    const stepUp = { minAal: 2, maxAuthAge: { seconds: 60n, nanos: 0 }, requiredAmr: ["otp"] };
    expect((await api.validate(rotated.token, { requirements: stepUp })).outcome).toBe(
      ValidationOutcome.VALID,
    );
  });

  it("replaces the recovery token if the policy allows recovery", async () => {
    const { token, recoveryToken } = await api.create({ subject, policy: "recoverable" });

    const rotated = await api.rotate({ token, trigger: RotationTrigger.LOGIN });

    expect(rotated.recoveryToken).toMatch(/^ccr1_/);
    expect(rotated.recoveryToken).not.toBe(recoveryToken);
  });

  it("requires a trigger, and rejects a step-up with PERIODIC", async () => {
    const { token } = await api.create({ subject });
    const periodic = { token, trigger: RotationTrigger.PERIODIC };

    const refusals = await Promise.all([
      failure(api.rotate({ token })),
      failure(api.rotate({ token, trigger: 99 as RotationTrigger })),
      failure(api.rotate({ ...periodic, aal: 1 })),
      failure(api.rotate({ ...periodic, amr: ["pwd"] })),
      failure(api.rotate({ ...periodic, authenticatedAt: { seconds: 1n, nanos: 0 } })),
      failure(api.rotate({ ...periodic, bindSubject: "bob" })),
    ]);

    expect(refusals.map(({ metadata }) => metadata["field"])).toEqual([
      "trigger",
      "trigger",
      "aal",
      "amr",
      "authenticated_at",
      "bind_subject",
    ]);
    expect(await api.validate(token)).toMatchObject({ superseded: false });
  });

  it("returns MALFORMED and NOT_FOUND as outcomes, not as errors", async () => {
    const { token } = await api.create({ subject });
    const other = await api.create({ subject: `${subject}-2` });
    await api.revoke({ target: { $case: "token", value: other.token } });

    const malformed = await api.rotate({ token: `${token}x`, trigger: RotationTrigger.LOGIN });
    const revoked = await api.rotate({ token: other.token, trigger: RotationTrigger.LOGIN });

    expect(malformed).toMatchObject({ outcome: ValidationOutcome.MALFORMED, token: "" });
    expect(revoked).toMatchObject({ outcome: ValidationOutcome.REVOKED, token: "" });
    expect(revoked.session).toBeUndefined();
  });
});
