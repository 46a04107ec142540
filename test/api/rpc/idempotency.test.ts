import { randomBytes, randomUUID } from "node:crypto";

import { RotationTrigger, ValidationOutcome } from "@coatcheck/proto";
import { beforeEach, describe, expect, it } from "vitest";

import { failure } from "../../kit/clients/session-api.ts";
import { suiteDeployment } from "../../kit/deployment/vitest.ts";

let subject = "";
let retrySecret = Buffer.alloc(0);
const requestId = "r-1";

const { api } = await suiteDeployment().startAuthority({
  policies: { default: { recoveryWindowMs: 600_000 } },
});

beforeEach(({ task }) => {
  subject = `${task.id}-${randomUUID()}`;
  retrySecret = randomBytes(32);
});

/** Each test has its own tenant, because request ids are scoped to a tenant. */
function retryable() {
  return { tenantId: subject, subject, requestId, retrySecret };
}

describe("a retried CreateSession", () => {
  it("returns the same session and tokens, and evicts nothing", async () => {
    const first = await api.create(retryable());
    await api.create({ tenantId: subject, subject });
    await api.create({ tenantId: subject, subject });

    const retry = await api.create(retryable());

    expect(retry.token).toBe(first.token);
    expect(retry.recoveryToken).toBe(first.recoveryToken);
    expect(retry.session?.sessionId).toBe(first.session?.sessionId);
    expect((await api.list({ tenantId: subject, subject })).sessions).toHaveLength(3);
  });

  it("creates one session from many concurrent attempts", async () => {
    const attempts = await Promise.all(Array.from({ length: 16 }, () => api.create(retryable())));

    expect(new Set(attempts.map(({ token }) => token)).size).toBe(1);
    expect((await api.list({ tenantId: subject, subject })).sessions).toHaveLength(1);
  });

  it("finds an anonymous session too", async () => {
    const anonymous = { ...retryable(), subject: "" };

    const first = await api.create(anonymous);
    const retry = await api.create(anonymous);

    expect(retry.token).toBe(first.token);
  });

  it("is refused with a different or missing retry secret, and the error names the session", async () => {
    const { session } = await api.create(retryable());

    const refusals = await Promise.all([
      failure(api.create({ ...retryable(), retrySecret: randomBytes(32) })),
      failure(api.create({ ...retryable(), retrySecret: Buffer.alloc(0) })),
    ]);

    for (const refusal of refusals) {
      expect(refusal).toMatchObject({
        code: "FAILED_PRECONDITION",
        reason: "REQUEST_SUPERSEDED",
        metadata: { session_id: session?.sessionId },
      });
    }
  });

  it("is refused once the session has ended", async () => {
    const { token } = await api.create(retryable());
    await api.revoke({ target: { $case: "token", value: token } });

    expect(await failure(api.create(retryable()))).toMatchObject({ reason: "REQUEST_SUPERSEDED" });
  });

  it("is refused with other arguments", async () => {
    await api.create({ ...retryable(), attributes: new Map([["a", "1"]]) });

    for (const other of [{ aal: 1 }, { clientId: "x" }, { attributes: new Map([["a", "2"]]) }]) {
      expect(await failure(api.create({ ...retryable(), ...other }))).toMatchObject({
        code: "INVALID_ARGUMENT",
        reason: "REQUEST_ID_REUSED",
      });
    }
  });

  it("ignores the order of attributes, and whether the default policy is named", async () => {
    const first = await api.create({
      ...retryable(),
      attributes: new Map([
        ["a", "1"],
        ["b", "2"],
      ]),
    });

    const retry = await api.create({
      ...retryable(),
      policy: "default",
      attributes: new Map([
        ["b", "2"],
        ["a", "1"],
      ]),
    });

    expect(retry.token).toBe(first.token);
  });

  it("is a new request in another tenant", async () => {
    const first = await api.create(retryable());

    const other = await api.create({ ...retryable(), tenantId: `${subject}-2` });

    expect(other.session?.sessionId).not.toBe(first.session?.sessionId);
  });

  it("is a new request without a request id", async () => {
    const first = await api.create({ ...retryable(), requestId: "" });
    const second = await api.create({ ...retryable(), requestId: "" });

    expect(second.token).not.toBe(first.token);
  });
});

describe("a retried RotateSession", () => {
  it("returns the same successor, although the presented token is no longer valid", async () => {
    const { token } = await api.create(retryable());
    const login = { token, trigger: RotationTrigger.LOGIN, requestId };

    const first = await api.rotate(login);
    const retry = await api.rotate(login);

    expect(retry).toMatchObject({ outcome: ValidationOutcome.VALID, token: first.token });
    expect(retry.recoveryToken).toBe(first.recoveryToken);
  });

  it("is a new rotation if the trigger or the token differs", async () => {
    const { token } = await api.create(retryable());
    const first = await api.rotate({ token, trigger: RotationTrigger.LOGIN, requestId });

    const other = await api.rotate({ token, trigger: RotationTrigger.PERIODIC, requestId });
    const next = await api.rotate({
      token: first.token,
      trigger: RotationTrigger.LOGIN,
      requestId,
    });

    expect(other.outcome).toBe(ValidationOutcome.ROTATED);
    expect(next.outcome).toBe(ValidationOutcome.VALID);
    expect(next.token).not.toBe(first.token);
    const validated = await api.validate(next.token, { tenantId: subject });
    expect(validated.outcome).toBe(ValidationOutcome.VALID);
  });

  it("is refused with different authentication data", async () => {
    const { token } = await api.create(retryable());
    const login = { token, trigger: RotationTrigger.LOGIN, requestId };
    await api.rotate({ ...login, aal: 1 });

    expect(await failure(api.rotate({ ...login, aal: 3 }))).toMatchObject({
      reason: "REQUEST_ID_REUSED",
    });
  });

  it("is refused once its successor has been retired", async () => {
    const { token } = await api.create(retryable());
    const login = { token, trigger: RotationTrigger.LOGIN, requestId };
    const first = await api.rotate(login);
    await api.rotate({ token: first.token, trigger: RotationTrigger.LOGIN });

    expect(await failure(api.rotate(login))).toMatchObject({ reason: "REQUEST_SUPERSEDED" });
  });
});

describe("a retried UpdateSession, RevokeSession and RevokeSubjectSessions", () => {
  it("changes nothing and returns the original result", async () => {
    const { session, token } = await api.create(retryable());
    const sessionId = session?.sessionId ?? "";
    const update = { sessionId, set: new Map([["a", "1"]]), invalidateCaches: true, requestId };
    const revoke = { target: { $case: "token", value: token }, requestId } as const;
    const all = { tenantId: subject, subject, requestId };

    const updates = [await api.update(update), await api.update(update)];
    const revokes = [await api.revoke(revoke), await api.revoke(revoke)];
    const sweeps = [await api.revokeSubject(all), await api.revokeSubject(all)];

    expect(updates[1]).toEqual(updates[0]);
    expect(revokes[1]).toEqual(revokes[0]);
    expect(sweeps[1]).toEqual(sweeps[0]);
  });

  it("does not revoke a login that followed the first attempt", async () => {
    const all = { tenantId: subject, subject, requestId };
    await api.create({ tenantId: subject, subject });
    await api.revokeSubject(all);
    const { token } = await api.create({ tenantId: subject, subject });

    await api.revokeSubject(all);

    expect((await api.validate(token, { tenantId: subject })).outcome).toBe(
      ValidationOutcome.VALID,
    );
  });

  it("is refused with other arguments", async () => {
    const { session } = await api.create(retryable());
    const sessionId = session?.sessionId ?? "";
    await api.update({ sessionId, set: new Map([["a", "1"]]), requestId });
    await api.revokeSubject({ tenantId: subject, subject, requestId });

    const refusals = await Promise.all([
      failure(api.update({ sessionId, set: new Map([["a", "2"]]), requestId })),
      failure(api.revokeSubject({ tenantId: subject, subject, reasonUser: "x", requestId })),
    ]);

    expect(refusals.map(({ reason }) => reason)).toEqual(refusals.map(() => "REQUEST_ID_REUSED"));
  });
});
