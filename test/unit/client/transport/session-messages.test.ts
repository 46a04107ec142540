import {
  toRevokeRequest,
  fromValidateResponse,
  toUpdateRequest,
} from "#client/transport/session-messages.ts";
import {
  Session,
  SessionState,
  ValidateSessionResponse,
  ValidationOutcome,
} from "@coatcheck/proto";
import { describe, expect, it } from "vitest";

import { rev } from "../support/fixtures.ts";

const ACTIVE = Session.create({
  sessionId: "00aaaaaaaaaaaaaaaaaaaaaa",
  state: SessionState.ACTIVE,
});

const ABOUT_A_TOKEN = { followed: undefined };

describe("a validation response", () => {
  it("is rejected if its outcome is unknown", () => {
    const response = ValidateSessionResponse.create({ outcome: ValidationOutcome.UNSPECIFIED });

    expect(() => fromValidateResponse(response, ABOUT_A_TOKEN)).toThrow(
      "unknown validation outcome 0",
    );
  });

  it("without durations is not cacheable and grants no lease", () => {
    const response = ValidateSessionResponse.create({
      outcome: ValidationOutcome.VALID,
      session: ACTIVE,
    });

    expect(fromValidateResponse(response, ABOUT_A_TOKEN)).toMatchObject({
      validForMs: 0,
      maxStalenessMs: 0,
      cacheable: false,
      authenticationAgeMs: undefined,
    });
  });

  it("is rejected if it is VALID but has no session", () => {
    const response = ValidateSessionResponse.create({ outcome: ValidationOutcome.VALID });

    expect(() => fromValidateResponse(response, ABOUT_A_TOKEN)).toThrow("the session is missing");
  });

  it("about a followed session is accepted without session data", () => {
    const response = ValidateSessionResponse.create({ outcome: ValidationOutcome.VALID });
    const followed = { sessionId: ACTIVE.sessionId, tokenFamily: rev(1) };

    expect(fromValidateResponse(response, { followed })).toMatchObject({
      outcome: "valid",
      session: undefined,
    });
  });
});

describe("a request that must check the owner of a session", () => {
  const { sessionId } = ACTIVE;
  const owner = { tenantId: "acme", subject: "ada" };

  it("sends the id as ownedSessionId", () => {
    const revocation = {
      ...owner,
      target: { kind: "session-id", sessionId },
      reason: "unspecified",
      initiatingEntity: "unspecified",
      reasonAdmin: "",
      reasonUser: "",
      propagation: "committed",
      requestId: "",
    } as const;
    const change = {
      ...owner,
      sessionId,
      set: new Map<string, string>(),
      remove: [],
      setPrivate: new Map<string, string>(),
      removePrivate: [],
      expectedVersion: undefined,
      invalidateCaches: false,
      requestId: "",
    };

    expect(toRevokeRequest(revocation).target?.$case).toBe("ownedSessionId");
    expect(toUpdateRequest(change)).toMatchObject({
      sessionId: "",
      ownedSessionId: sessionId,
    });
  });
});

describe("an update's request", () => {
  const empty = { set: new Map(), remove: [], setPrivate: new Map(), removePrivate: [] };
  const call = {
    ...empty,
    tenantId: "acme",
    sessionId: "s",
    expectedVersion: undefined,
    requestId: "",
  };

  it.each([
    [{ set: new Map([["role", "viewer"]]) }, true],
    [{ remove: ["role"] }, true],
    [{ setPrivate: new Map([["lease/heartbeat", "1"]]) }, false],
  ])(
    "has invalidate_caches, which is part of its digest, if it names public attributes",
    (change, flag) => {
      const request = toUpdateRequest({ ...call, ...change, invalidateCaches: undefined });

      expect([request.invalidateCaches, request.writeEvent]).toEqual([flag, undefined]);
    },
  );
});
