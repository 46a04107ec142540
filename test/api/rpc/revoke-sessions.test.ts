import { randomUUID } from "node:crypto";

import { Propagation, RevocationReason, ValidationOutcome } from "@coatcheck/proto";
import { beforeEach, describe, expect, it } from "vitest";

import { failure } from "../../kit/clients/session-api.ts";
import { suiteDeployment } from "../../kit/deployment/vitest.ts";

let subject = "";
const { api } = await suiteDeployment().startAuthority({
  policies: { endless: { idleTimeoutMs: 0, maxSessionsPerSubject: 0 } },
});

beforeEach(() => {
  subject = randomUUID();
});

describe("RevokeSession", () => {
  it("ends a session by its token, and reports the propagation level", async () => {
    const { token } = await api.create({ subject });

    const revoked = await api.revoke({
      target: { $case: "token", value: token },
      reason: RevocationReason.USER_LOGOUT,
    });

    expect(revoked).toMatchObject({
      found: true,
      alreadyRevoked: false,
      achieved: Propagation.COMMITTED,
      // The kit's staleness bound, plus both clocks' errors.
      effectiveWithin: { seconds: 30n, nanos: 30_000_000 },
    });
    expect(await api.validate(token)).toMatchObject({
      outcome: ValidationOutcome.REVOKED,
      ended: { reason: RevocationReason.USER_LOGOUT },
    });
  });

  it("reports that the session was already revoked", async () => {
    const { token } = await api.create({ subject });
    const target = { $case: "token", value: token } as const;
    const first = await api.revoke({ target });

    const second = await api.revoke({ target });

    expect(second).toMatchObject({ found: true, alreadyRevoked: true, revision: first.revision });
  });

  it("finds nothing for a malformed token or an unknown secret", async () => {
    const { token, session } = await api.create({ subject });

    const malformed = await api.revoke({ target: { $case: "token", value: "nonsense" } });
    const unknown = await api.revoke({
      target: { $case: "sessionId", value: "00" + "a".repeat(22) },
    });

    expect([malformed.found, unknown.found]).toEqual([false, false]);
    expect((await api.validate(token)).session?.sessionId).toBe(session?.sessionId);
  });

  it("refuses a malformed session id, an empty target and an unknown reason", async () => {
    const { session } = await api.create({ subject });
    const target = { $case: "sessionId", value: session?.sessionId ?? "" } as const;

    const refusals = await Promise.all([
      failure(api.revoke({ target: { $case: "sessionId", value: "nonsense" } })),
      failure(api.revoke({})),
      failure(api.revoke({ target, reason: 77 as RevocationReason })),
    ]);

    expect(refusals.map(({ metadata }) => metadata["field"])).toEqual([
      "session_id",
      "target",
      "reason",
    ]);
  });
});

describe("RevokeSubjectSessions", () => {
  it("ends all of the subject's sessions except the current one", async () => {
    const current = await api.create({ subject });
    const other = await api.create({ subject });

    const revoked = await api.revokeSubject({
      subject,
      scope: { $case: "exceptSessionId", value: current.session?.sessionId ?? "" },
    });

    expect(revoked.achieved).toBe(Propagation.COMMITTED);
    expect((await api.validate(current.token)).outcome).toBe(ValidationOutcome.VALID);
    expect((await api.validate(other.token)).outcome).toBe(ValidationOutcome.REVOKED);
  });

  it("ends the sessions of one device, over several batches", async () => {
    const device = { id: "lost", name: "", ipAddress: "", userAgent: "" };
    const lost: string[] = [];
    for (let count = 0; count < 130; count += 1) {
      lost.push((await api.create({ subject, policy: "endless", device })).token);
    }
    const unaffected = await api.create({ subject, policy: "endless" });

    const revoked = await api.revokeSubject({
      subject,
      scope: { $case: "deviceId", value: "lost" },
    });

    expect(revoked.revokedCountEstimate).toBe(130n);
    const { items } = await api.batch(lost.map((token) => ({ token })));
    expect(
      items.every(
        ({ result }) =>
          result?.$case === "response" && result.value.outcome === ValidationOutcome.REVOKED,
      ),
    ).toBe(true);
    expect((await api.validate(unaffected.token)).outcome).toBe(ValidationOutcome.VALID);
  });

  it("refuses an empty device id, which would mean every session without a device", async () => {
    const refused = failure(
      api.revokeSubject({ subject, scope: { $case: "deviceId", value: "" } }),
    );

    expect((await refused).metadata).toMatchObject({ field: "device_id" });
  });

  it("refuses to exempt another subject's session", async () => {
    const mallory = await api.create({ subject: `${subject}-2` });
    await api.create({ subject });

    const refused = failure(
      api.revokeSubject({
        subject,
        scope: { $case: "exceptSessionId", value: mallory.session?.sessionId ?? "" },
      }),
    );

    expect(await refused).toMatchObject({
      code: "FAILED_PRECONDITION",
      reason: "EXCEPT_SESSION_NOT_LIVE",
    });
  });
});
