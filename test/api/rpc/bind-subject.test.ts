import { randomUUID } from "node:crypto";

import type { Authority, AuthorityOptions } from "#server/authority/create-authority.ts";
import { systemClock } from "#server/base/clock.ts";
import type { PolicyOverrides } from "#server/configuration/policies.ts";
import { createMemoryStore } from "#server/store/memory/memory-store.ts";
import { StoreUnavailableError } from "#server/store/store-error.ts";
import {
  RevocationReason,
  type RotateSessionRequest,
  RotationTrigger,
  ValidationOutcome,
} from "@coatcheck/proto";
import { beforeEach, describe, expect, it } from "vitest";

import { type SessionApi, failure } from "../../kit/clients/session-api.ts";
import { deployment } from "../../kit/deployment/vitest.ts";
import { type Intercept, wrappedStore } from "../../kit/store/wrapped-store.ts";
import { eventually } from "../../kit/time/eventually.ts";

let authority: Authority;
let api: SessionApi;
let intercept: Intercept;
let token = "";
let anonymousId = "";
let subject = "";
let login: Partial<RotateSessionRequest> = {};

beforeEach(async () => {
  intercept = {};
  subject = randomUUID();
  login = { trigger: RotationTrigger.LOGIN, bindSubject: subject, aal: 2, requestId: "login-1" };
  authority = await deployment.startAuthority({
    createStore: wrappedStore({
      before: (method) => intercept.before?.(method),
      after: (method) => intercept.after?.(method),
    }),
    policies: { default: { maxSessionsPerSubject: 0 } },
  });
  api = deployment.api(authority);
  const anonymous = await api.create({
    subject: "",
    clientId: "web",
    attributes: new Map([["cart", "7"]]),
  });
  token = anonymous.token;
  anonymousId = anonymous.session?.sessionId ?? "";
});

/** Starts an authority with other settings, and creates a new anonymous session. */
async function replaceAuthority(
  policy: PolicyOverrides[string],
  options: AuthorityOptions = {},
): Promise<void> {
  api.close();
  await authority.close();
  authority = await deployment.startAuthority({
    createStore: wrappedStore({ after: (method) => intercept.after?.(method) }),
    policies: { default: policy },
    ...options,
  });
  api = deployment.api(authority);
  token = (await api.create({ subject: "" })).token;
}

async function subjectSessions(): Promise<string[]> {
  return (await api.list({ subject })).sessions.map(({ sessionId }) => sessionId);
}

describe("binding an anonymous session to a subject", () => {
  it("makes a new session in the subject's partition and ends the old one with REPLACED", async () => {
    const bound = await api.rotate({ ...login, token });

    expect(bound.outcome).toBe(ValidationOutcome.VALID);
    expect(bound.session).toMatchObject({
      subject,
      replacesSessionId: anonymousId,
      clientId: "web",
      aal: 2,
      attributes: new Map([["cart", "7"]]),
      version: 1n,
    });
    expect(bound.session?.sessionId).not.toBe(anonymousId);
    expect(bound.replacedRevision?.partition).toBe(Number.parseInt(anonymousId.slice(0, 2), 16));
    expect(await subjectSessions()).toEqual([bound.session?.sessionId]);
    expect(await api.validate(bound.token)).toMatchObject({ outcome: ValidationOutcome.VALID });
    expect(await api.validate(token)).toMatchObject({
      outcome: ValidationOutcome.ROTATED,
      ended: { reason: RevocationReason.REPLACED },
    });
  });

  it("returns the same token to a retry, long after the anonymous session is gone", async () => {
    const first = await api.rotate({ ...login, token });

    const retry = await api.rotate({ ...login, token });

    expect(retry).toMatchObject({
      outcome: ValidationOutcome.VALID,
      token: first.token,
      replacedRevision: first.replacedRevision,
    });
    expect(await subjectSessions()).toHaveLength(1);
  });

  it("completes on a retry if the process died between the two steps", async () => {
    intercept.before = (method) => {
      if (method === "replace") throw new StoreUnavailableError("cut", "no");
    };
    expect(await failure(api.rotate({ ...login, token }))).toMatchObject({
      reason: "STORE_OUTCOME_UNKNOWN",
    });
    expect(await subjectSessions()).toHaveLength(1);
    expect((await api.validate(token)).outcome).toBe(ValidationOutcome.VALID);
    intercept.before = undefined;

    const retry = await api.rotate({ ...login, token });

    expect(retry.outcome).toBe(ValidationOutcome.VALID);
    expect(await subjectSessions()).toEqual([retry.session?.sessionId]);
    expect((await api.validate(retry.token)).outcome).toBe(ValidationOutcome.VALID);
    expect((await api.validate(token)).outcome).toBe(ValidationOutcome.ROTATED);
  });

  it.each(["create", "replace"] as const)(
    "leaves one session if the response to %s was lost",
    async (lost) => {
      intercept.after = (method) => {
        if (method === lost) throw new StoreUnavailableError("lost", "unknown");
      };
      expect(await failure(api.rotate({ ...login, token }))).toMatchObject({
        reason: "STORE_OUTCOME_UNKNOWN",
      });
      intercept.after = undefined;

      const retry = await api.rotate({ ...login, token });

      expect(retry.outcome).toBe(ValidationOutcome.VALID);
      expect(await subjectSessions()).toEqual([retry.session?.sessionId]);
    },
  );

  it("ends the new session if the anonymous one was revoked between the two steps", async () => {
    let isRevoked = false;
    intercept.before = async (method) => {
      if (method !== "replace" || isRevoked) return;
      isRevoked = true;
      await api.revoke({
        target: { $case: "sessionId", value: anonymousId },
        reason: RevocationReason.ADMIN,
      });
    };

    const refused = await api.rotate({ ...login, token });

    expect(refused).toMatchObject({
      outcome: ValidationOutcome.REVOKED,
      token: "",
      ended: { reason: RevocationReason.ADMIN },
    });
    expect(await subjectSessions()).toEqual([]);
  });

  it("lets one of two logins win and leaves no session of the other", async () => {
    const logins = await Promise.all([
      api.rotate({ ...login, token, requestId: "a" }),
      api.rotate({ ...login, token, requestId: "b" }),
    ]);

    const winners = logins.filter(({ outcome }) => outcome === ValidationOutcome.VALID);
    expect(winners).toHaveLength(1);
    expect(await subjectSessions()).toEqual([winners[0]?.session?.sessionId]);
  });

  it("evicts once if two logins race for a subject at its limit (S-06)", async () => {
    await replaceAuthority({ maxSessionsPerSubject: 2 });
    const earlier = [await api.create({ subject }), await api.create({ subject })];
    // Both logins validate their token before either creates a session.
    let arrivals = 0;
    intercept.after = async (method) => {
      if (method !== "validate" || arrivals >= 2) return;
      arrivals += 1;
      await eventually(() => arrivals === 2);
    };

    const logins = await Promise.all([
      api.rotate({ ...login, token, requestId: "a" }),
      api.rotate({ ...login, token, requestId: "b" }),
    ]);

    const outcomes = logins.map(({ outcome }) => outcome).sort((a, b) => a - b);
    const winner = logins.find(({ outcome }) => outcome === ValidationOutcome.VALID);
    expect(outcomes).toEqual([ValidationOutcome.VALID, ValidationOutcome.ROTATED]);
    expect(await subjectSessions()).toEqual([
      earlier[1]?.session?.sessionId,
      winner?.session?.sessionId,
    ]);
  });

  it("lets a second login end the anonymous session if the first stopped halfway", async () => {
    intercept.before = (method) => {
      if (method === "replace") throw new StoreUnavailableError("cut", "no");
    };
    await failure(api.rotate({ ...login, token, requestId: "first" }));
    intercept.before = undefined;

    const second = await api.rotate({ ...login, token, requestId: "second" });
    const first = await api.rotate({ ...login, token, requestId: "first" });

    expect([second.outcome, first.outcome]).toEqual([
      ValidationOutcome.ROTATED,
      ValidationOutcome.VALID,
    ]);
    expect(await subjectSessions()).toEqual([first.session?.sessionId]);
    expect((await api.validate(first.token)).outcome).toBe(ValidationOutcome.VALID);
  });

  it("never reports that nothing was applied once the new session exists (R5)", async () => {
    intercept.before = (method) => {
      if (method === "replace") throw new StoreUnavailableError("cut", "no");
    };

    expect(await failure(api.rotate({ ...login, token }))).toMatchObject({
      code: "UNAVAILABLE",
      reason: "STORE_OUTCOME_UNKNOWN",
    });
  });

  it("treats a token that is reused long after its validity as stolen (P-77)", async () => {
    let aheadMs = 0;
    const clock = { ...systemClock, wallMs: () => systemClock.wallMs() + aheadMs };
    await replaceAuthority({ rotationGraceMs: 0 }, { createStore: createMemoryStore, clock });
    const rotated = await api.rotate({ token, trigger: RotationTrigger.PERIODIC });
    aheadMs = 31_000;

    const reused = await api.rotate({ ...login, token });

    expect(reused).toMatchObject({
      outcome: ValidationOutcome.REVOKED,
      ended: { reason: RevocationReason.TOKEN_REUSE },
    });
    expect((await api.validate(rotated.token)).outcome).toBe(ValidationOutcome.REVOKED);
    expect(await subjectSessions()).toEqual([]);
  });

  it("creates nothing for a token that is no longer valid, unless the request is a retry", async () => {
    const first = await api.rotate({ ...login, token });

    const stale = await api.rotate({ ...login, token, requestId: "another" });
    const unnamed = await api.rotate({ ...login, token, requestId: "" });

    expect([stale.outcome, unnamed.outcome]).toEqual([
      ValidationOutcome.ROTATED,
      ValidationOutcome.ROTATED,
    ]);
    expect(await subjectSessions()).toEqual([first.session?.sessionId]);
  });

  it("invalidates the anonymous token on a retry, even if the new session has changed since (S-06)", async () => {
    intercept.before = (method) => {
      if (method === "replace") throw new StoreUnavailableError("cut", "no");
    };
    await failure(api.rotate({ ...login, token }));
    intercept.before = undefined;
    await api.revokeSubject({ subject });

    expect(await failure(api.rotate({ ...login, token }))).toMatchObject({
      reason: "REQUEST_SUPERSEDED",
    });
    expect((await api.validate(token)).outcome).toBe(ValidationOutcome.ROTATED);
  });

  it("is an ordinary rotation if the session already has that subject", async () => {
    const bound = await api.rotate({ ...login, token });

    const again = await api.rotate({ ...login, token: bound.token, requestId: "again" });

    expect(again.outcome).toBe(ValidationOutcome.VALID);
    expect(again.session?.sessionId).toBe(bound.session?.sessionId);
    expect(again.replacedRevision).toBeUndefined();
  });

  it("is refused for another subject, and only a holder of the session learns why", async () => {
    const bound = await api.rotate({ ...login, token });

    const refused = failure(
      api.rotate({ ...login, token: bound.token, bindSubject: "bob", requestId: "again" }),
    );

    expect(await refused).toMatchObject({
      code: "FAILED_PRECONDITION",
      reason: "SUBJECT_ALREADY_BOUND",
    });
    expect((await api.validate(bound.token)).outcome).toBe(ValidationOutcome.VALID);
  });
});
