import { randomUUID } from "node:crypto";

import type { AuthorityOptions } from "#server/authority/create-authority.ts";
import { systemClock } from "#server/base/clock.ts";
import { createMemoryStore } from "#server/store/memory/memory-store.ts";
import type { Store } from "#server/store/store.ts";
import {
  type CreateSessionRequest,
  RevocationReason,
  RotationTrigger,
  SessionState,
  ValidationOutcome,
} from "@coatcheck/proto";
import { beforeEach, describe, expect, it } from "vitest";

import { type SessionApi, failure } from "../../kit/clients/session-api.ts";
import { deployment } from "../../kit/deployment/vitest.ts";
import { boundStore } from "../../kit/store/wrapped-store.ts";

const POLICY = { idleTimeoutMs: 60_000, recoveryWindowMs: 3_600_000 };

let aheadMs = 0;
let subject = "";

beforeEach(() => {
  aheadMs = 0;
  subject = randomUUID();
});

/** Starts an authority whose clock is offset by `aheadMs`, so that tests need not wait. */
async function start(options: AuthorityOptions = {}): Promise<SessionApi> {
  const { api } = await deployment.startAuthority({
    createStore: createMemoryStore,
    clock: { ...systemClock, wallMs: () => systemClock.wallMs() + aheadMs },
    policies: { default: POLICY },
    ...options,
  });
  return api;
}

async function createIdleExpired(api: SessionApi, request: Partial<CreateSessionRequest> = {}) {
  const created = await api.create({ subject, ...request });
  aheadMs += POLICY.idleTimeoutMs;
  return { ...created, sessionId: created.session?.sessionId ?? "" };
}

describe("RecoverSession", () => {
  it("continues the session as a new one, with its state and new tokens", async () => {
    const api = await start();
    const attributes = new Map([["cart", "7"]]);
    const former = await createIdleExpired(api, {
      attributes,
      clientId: "web",
      aal: 2,
      amr: ["otp"],
    });
    expect((await api.validate(former.token)).outcome).toBe(ValidationOutcome.EXPIRED_IDLE);

    const recovered = await api.recover({ recoveryToken: former.recoveryToken });

    expect(recovered).toMatchObject({
      outcome: ValidationOutcome.VALID,
      evicted: [],
      ended: undefined,
      session: {
        ...{ subject, attributes, clientId: "web", aal: 2, amr: ["otp"] },
        state: SessionState.ACTIVE,
        replacesSessionId: former.sessionId,
        createdAt: former.session?.createdAt,
        absoluteExpiresAt: former.session?.absoluteExpiresAt,
      },
    });
    expect(recovered.session?.sessionId).not.toBe(former.sessionId);
    expect(await api.validate(recovered.token)).toMatchObject({
      outcome: ValidationOutcome.VALID,
      session: { attributes },
      issued: former.revision,
    });
    // An in-flight request with the old token must not log the user out.
    expect(await api.validate(former.token)).toMatchObject({
      outcome: ValidationOutcome.ROTATED,
      ended: { reason: RevocationReason.REPLACED },
    });
  });

  it("can be done again with the new recovery token, and with no other", async () => {
    const api = await start();
    const { recoveryToken } = await createIdleExpired(api);
    const first = await api.recover({ recoveryToken });

    expect(await api.recover({ recoveryToken })).toMatchObject({
      outcome: ValidationOutcome.ROTATED,
      token: "",
      recoveryToken: "",
    });
    aheadMs += POLICY.idleTimeoutMs;
    expect(await api.recover({ recoveryToken: first.recoveryToken })).toMatchObject({
      outcome: ValidationOutcome.VALID,
      session: { replacesSessionId: first.session?.sessionId },
    });
  });

  it("returns the tokens to one of 16 concurrent calls, and to every retry of that call", async () => {
    const api = await start();
    const { recoveryToken } = await createIdleExpired(api);

    const calls = Array.from({ length: 16 }, async (_, index) => {
      const requestId = `r-${index}`;
      return { requestId, ...(await api.recover({ recoveryToken, requestId })) };
    });
    const responses = await Promise.all(calls);

    const winners = responses.filter(({ outcome }) => outcome === ValidationOutcome.VALID);
    const [winner] = winners;
    expect(winners).toHaveLength(1);
    expect(new Set(responses.map(({ outcome }) => outcome))).toEqual(
      new Set([ValidationOutcome.VALID, ValidationOutcome.ROTATED]),
    );
    const retry = await api.recover({ recoveryToken, requestId: winner?.requestId ?? "" });
    expect(retry).toMatchObject({
      outcome: ValidationOutcome.VALID,
      token: winner?.token,
      recoveryToken: winner?.recoveryToken,
      revision: winner?.revision,
    });
    expect((await api.list({ subject })).sessions).toHaveLength(1);
  });

  it("reports a recovery token that is malformed, unknown, of another tenant or expired", async () => {
    const api = await start();
    const { token, recoveryToken } = await createIdleExpired(api);
    const other = await api.create({ subject });
    const forged = `ccr1_${other.token.slice(4, 28)}${recoveryToken.slice(29)}`;

    const outcomes = [
      await api.recover({ recoveryToken: "" }),
      await api.recover({ recoveryToken: token }),
      await api.recover({ recoveryToken: forged }),
      await api.recover({ recoveryToken, tenantId: "globex" }),
    ].map(({ outcome }) => outcome);
    aheadMs += POLICY.recoveryWindowMs;

    expect(outcomes).toEqual([
      ValidationOutcome.MALFORMED,
      ValidationOutcome.MALFORMED,
      ValidationOutcome.MALFORMED,
      ValidationOutcome.NOT_FOUND,
    ]);
    expect([ValidationOutcome.EXPIRED_IDLE, ValidationOutcome.NOT_FOUND]).toContain(
      (await api.recover({ recoveryToken })).outcome,
    );
  });

  it("never recovers a revoked session, and reports why it ended", async () => {
    const api = await start();
    const { recoveryToken } = await createIdleExpired(api);
    await api.revokeSubject({ subject, reason: RevocationReason.CREDENTIAL_CHANGE });

    expect(await api.recover({ recoveryToken })).toMatchObject({
      outcome: ValidationOutcome.REVOKED,
      token: "",
      session: undefined,
      ended: { reason: RevocationReason.CREDENTIAL_CHANGE },
    });
  });

  it("ends the recovered session if its recovery token is reused later (P-107)", async () => {
    const api = await start();
    const { recoveryToken } = await createIdleExpired(api);
    const { token } = await api.recover({ recoveryToken });
    aheadMs += 30_000;

    expect(await api.recover({ recoveryToken })).toMatchObject({
      outcome: ValidationOutcome.REVOKED,
      token: "",
      ended: { reason: RevocationReason.TOKEN_REUSE },
    });
    expect((await api.validate(token)).outcome).toBe(ValidationOutcome.REVOKED);
  });

  it("leaves an active session unchanged", async () => {
    const api = await start();
    const { token, recoveryToken } = await api.create({ subject });

    expect(await failure(api.recover({ recoveryToken }))).toMatchObject({
      code: "FAILED_PRECONDITION",
      reason: "SESSION_STILL_LIVE",
    });
    expect((await api.validate(token)).outcome).toBe(ValidationOutcome.VALID);
  });

  it("is refused once the policy no longer allows it", async () => {
    const shared: { store?: Store } = {};
    const api = await start({
      createStore: (options) => (shared.store = createMemoryStore(options)),
    });
    const { recoveryToken } = await createIdleExpired(api);
    const strict = await start({
      createStore: (options) => boundStore(shared.store ?? createMemoryStore(options)),
      policies: { default: { ...POLICY, recoveryWindowMs: 0 } },
    });

    expect(await failure(strict.recover({ recoveryToken }))).toMatchObject({
      code: "FAILED_PRECONDITION",
      reason: "RECOVERY_NOT_ALLOWED",
    });
  });

  it("rate limits guesses at one session, but still accepts the right token", async () => {
    const api = await start({ limits: { missesPerSessionMax: 2, rateWindowMs: 600_000 } });
    const former = await api.create({ subject });
    const { recoveryToken } = await api.rotate({
      token: former.token,
      trigger: RotationTrigger.PERIODIC,
    });
    aheadMs += POLICY.idleTimeoutMs;
    const guess = { recoveryToken: former.recoveryToken };

    const outcomes = [await api.recover(guess), await api.recover(guess)];

    expect(outcomes.map(({ outcome }) => outcome)).toEqual([
      ValidationOutcome.NOT_FOUND,
      ValidationOutcome.NOT_FOUND,
    ]);
    expect(await failure(api.recover(guess))).toMatchObject({
      code: "RESOURCE_EXHAUSTED",
      metadata: { limit: "misses_per_session_max" },
    });
    expect((await api.recover({ recoveryToken })).outcome).toBe(ValidationOutcome.VALID);
  });

  it("counts towards the caller's mutation limit only if it succeeds", async () => {
    const api = await start({ limits: { changesPerCallerMax: 1, rateWindowMs: 600_000 } });
    const first = await api.create({ subject });
    const second = await createIdleExpired(api);
    await api.recover({ recoveryToken: "garbage" });

    const recovered = await api.recover({ recoveryToken: first.recoveryToken });

    expect(recovered.outcome).toBe(ValidationOutcome.VALID);
    expect(await failure(api.recover({ recoveryToken: second.recoveryToken }))).toMatchObject({
      reason: "RATE_LIMITED",
      metadata: { limit: "changes_per_caller_max" },
    });
  });
});

describe("RevokeSession of an id from before a recovery", () => {
  it("ends the recovered session and names it", async () => {
    const api = await start();
    const { sessionId, recoveryToken } = await createIdleExpired(api);
    const recovered = await api.recover({ recoveryToken });

    const revoked = await api.revoke({ target: { $case: "sessionId", value: sessionId } });

    expect(revoked).toMatchObject({
      found: true,
      alreadyRevoked: false,
      recoveredSessionId: recovered.session?.sessionId,
    });
    expect((await api.validate(recovered.token)).outcome).toBe(ValidationOutcome.REVOKED);
  });
});
