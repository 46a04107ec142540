// The terms of a new session: its policy, the life that its request asks for, and what the policy
// asks of the login.

import { randomUUID } from "node:crypto";

import type { Authority } from "#server/authority/create-authority.js";
import {
  BindingMode,
  type CreateSessionRequest,
  type Duration,
  type RotateSessionRequest,
  RotationTrigger,
  type Session,
  SessionLifetime,
  type Timestamp,
  ValidationOutcome,
} from "@coatcheck/proto";
import { afterAll, beforeAll, beforeEach, describe, expect, it } from "vitest";

import { createAuthority } from "../../fixtures/authority.js";
import { createService } from "../../fixtures/services.js";
import { failure, SessionApi } from "../../fixtures/session-api.js";
import { storeUnderTest } from "../../fixtures/wrapped-store.js";

const MINUTE_MS = 60_000;
const HOUR_MS = 60 * MINUTE_MS;
const DAY_MS = 24 * HOUR_MS;

let authority: Authority;
let api: SessionApi;
let subject = "";

beforeAll(async () => {
  authority = await createAuthority({
    createStore: storeUnderTest.create,
    policies: {
      guest: { idleTimeoutMs: MINUTE_MS, absoluteTimeoutMs: 5 * MINUTE_MS },
      single: { maxSessionsPerDevice: 1, deviceLimitAction: "deny" },
    },
  });
  api = new SessionApi(authority.address);
});

afterAll(async () => {
  api.close();
  await authority.close();
});

beforeEach(() => {
  subject = randomUUID();
});

describe("the policy of a session that logs in", () => {
  it("is the one that the login names, with its deadlines and its binding", async () => {
    const before = await anonymous("guest");

    const { session } = await logIn(before, { policy: "remember-me" });

    expect(session).toMatchObject({ policy: "remember-me", idleExpiresAt: undefined });
    expect(lifeOf(session)).toBe(30 * DAY_MS);
  });

  it("is the one for logins where the anonymous session's policy has one", async () => {
    const { session } = await logIn(await anonymous("anonymous"));

    expect(session?.policy).toBe("default");
    expect(lifeOf(session)).toBe(12 * HOUR_MS);
  });

  it("stays as it was where neither names one", async () => {
    const { session } = await logIn(await anonymous("guest"));

    expect(session?.policy).toBe("guest");
    expect(lifeOf(session)).toBe(5 * MINUTE_MS);
  });

  it("has to be configured; if not, nothing has happened", async () => {
    const token = await anonymous("guest");

    expect(await failure(logIn(token, { policy: "nosuch" }))).toMatchObject({
      code: "INVALID_ARGUMENT",
      reason: "UNKNOWN_POLICY",
    });
    expect((await api.list({ subject })).sessions).toEqual([]);
    expect((await api.validate(token)).outcome).toBe(ValidationOutcome.VALID);
  });

  it("is part of what a repeat has to repeat", async () => {
    const token = await anonymous("guest");
    const first = await logIn(token, { policy: "web", requestId: "login" });

    const again = await logIn(token, { policy: "web", requestId: "login" });

    expect(again.token).toBe(first.token);
    for (const other of [
      { policy: "remember-me" },
      { lifetime: lifetime({}) },
      { device: device("x") },
    ]) {
      expect(
        await failure(logIn(token, { policy: "web", requestId: "login", ...other })),
      ).toMatchObject({ reason: "REQUEST_ID_REUSED" });
    }
  });

  it("compares the device that the login came from", async () => {
    const token = await anonymous("anonymous", { device: device("phone", "198.51.100.1") });
    const fresh = { aal: 2, authenticatedAt: instant(Date.now()) };

    const { session, token: bound } = await logIn(token, {
      ...fresh,
      policy: "banking",
      device: device("phone", "203.0.113.7"),
    });

    expect(session?.bindingPolicy).toMatchObject({
      ipAddress: BindingMode.ENFORCE,
      ipPrefixV4: 24,
    });
    async function from(ipAddress: string) {
      return await api.validate(bound, {
        binding: { ipAddress, userAgent: "", deviceId: "phone" },
      });
    }
    expect((await from("203.0.113.200")).outcome).toBe(ValidationOutcome.VALID);
    expect((await from("198.51.100.1")).outcome).toBe(ValidationOutcome.BINDING_MISMATCH);
  });

  it("and the lifetime of a session that is bound already are not changed", async () => {
    const bound = await logIn(await anonymous("guest"), { policy: "web" });
    async function again(request: Partial<RotateSessionRequest>) {
      return await logIn(bound.token, request);
    }

    for (const terms of [{ policy: "remember-me" }, { lifetime: lifetime({}) }]) {
      expect(await failure(again(terms))).toMatchObject({
        code: "FAILED_PRECONDITION",
        reason: "SUBJECT_ALREADY_BOUND",
        metadata: { session_id: bound.session?.sessionId },
      });
    }
    const rotated = await again({ policy: "web" });
    expect(rotated.session?.sessionId).toBe(bound.session?.sessionId);
  });
});

describe.each([
  { at: "CreateSession", make: created },
  { at: "a login", make: loggedIn },
])("the lifetime that is asked for at $at", ({ make }) => {
  it("holds where it is shorter than the policy's", async () => {
    const session = await make({
      lifetime: lifetime({ idleTimeout: seconds(60), absoluteTimeout: seconds(600) }),
    });

    expect(lifeOf(session)).toBe(10 * MINUTE_MS);
    expect(idleTimeOf(session)).toBe(MINUTE_MS);
  });

  it("makes no session live longer", async () => {
    const session = await make({
      lifetime: lifetime({
        ...{ idleTimeout: seconds(86_400), absoluteTimeout: seconds(86_400 * 90) },
        notAfter: instant(Date.now() + 90 * DAY_MS),
      }),
    });

    expect(lifeOf(session)).toBe(12 * HOUR_MS);
    expect(idleTimeOf(session)).toBe(30 * MINUTE_MS);
  });

  it("ends with the login at the identity provider", async () => {
    const notAfter = instant(Date.now() + HOUR_MS);

    const session = await make({ lifetime: lifetime({ notAfter }) });

    // Less the time that the calls took, and the second that the authority keeps for itself.
    expect(lifeOf(session)).toBeLessThanOrEqual(HOUR_MS - 1000);
    expect(lifeOf(session)).toBeGreaterThan(HOUR_MS / 2);
  });

  it("gives an idle timeout to a session whose policy has none", async () => {
    const session = await make({
      policy: "remember-me",
      lifetime: lifetime({ idleTimeout: seconds(3600) }),
    });

    expect(idleTimeOf(session)).toBe(HOUR_MS);
    expect(lifeOf(session)).toBe(30 * DAY_MS);
  });

  it("is refused where no session could have it", async () => {
    for (const [field, wrong] of [
      ["lifetime.not_after", lifetime({ notAfter: instant(Date.now() - 1) })],
      ["lifetime.idle_timeout", lifetime({ idleTimeout: { seconds: 0n, nanos: 999_999_999 } })],
      ["lifetime.absolute_timeout", lifetime({ absoluteTimeout: seconds(-1) })],
    ] as const) {
      expect(await failure(make({ lifetime: wrong }))).toMatchObject({
        reason: "INVALID_FIELD",
        metadata: { field },
      });
    }
  });
});

describe("a policy that asks for a strong and fresh login", () => {
  const strong = { policy: "banking", aal: 2 };

  it.each([
    ["with too low an AAL", "aal", { aal: 1, authenticatedAt: instant(Date.now()) }, "it is 1"],
    ["without an authentication time", "authenticated_at", {}, "it is unset"],
    [
      "that is too old",
      "authenticated_at",
      { authenticatedAt: instant(Date.now() - 5 * MINUTE_MS - 1) },
      "it is older",
    ],
  ])("rejects an authentication %s", async (...[, field, login, found]) => {
    for (const make of [created, loggedIn]) {
      expect(await failure(make({ ...strong, ...login }))).toMatchObject({
        code: "INVALID_ARGUMENT",
        reason: "INVALID_FIELD",
        message: expect.stringContaining(`under this policy, but ${found}; `) as string,
        metadata: { field },
      });
    }
  });

  it("takes one that is fresh enough", async () => {
    const login = { ...strong, authenticatedAt: instant(Date.now() - 2 * MINUTE_MS) };

    expect(await created(login)).toMatchObject({ policy: "banking", aal: 2 });
    expect(await loggedIn(login)).toMatchObject({ policy: "banking", aal: 2 });
  });
});

it("a device at its limit is refused by name", async () => {
  const login = { subject, policy: "single", device: device("laptop") };
  await api.create(login);

  expect(await failure(api.create(login))).toMatchObject({
    code: "FAILED_PRECONDITION",
    reason: "SESSION_LIMIT_REACHED",
    metadata: { limit: "max_sessions_per_device", live_sessions: "1" },
  });
});

describe("an attribute whose name says that it is a secret (S-13)", () => {
  const card = new Map([["payment/Card-Number", "4111111111111111"]]);

  it("is refused at creation and update, by the denied name and without the value", async () => {
    const { session } = await api.create({ subject });
    const sessionId = session?.sessionId ?? "";

    for (const [field, call] of [
      ["attributes", api.create({ subject, attributes: card })],
      ["set", api.update({ sessionId, set: card })],
    ] as const) {
      const refusal = await failure(call);
      expect(refusal).toMatchObject({ reason: "INVALID_FIELD", metadata: { field } });
      expect(refusal.message).toContain('"card number"');
      expect(JSON.stringify(refusal)).not.toMatch(/4111|payment/);
    }
  });

  it("can be removed where an older version took it", async () => {
    const { session } = await api.create({ subject });

    const update = api.update({ sessionId: session?.sessionId ?? "", remove: ["password"] });

    expect((await update).session?.sessionId).toBe(session?.sessionId);
  });
});

it("all of that can be said with the SDK", async () => {
  const service = createService(authority.address);
  const visitor = await service.create({
    anonymous: true,
    policy: "anonymous",
    idleTimeoutMs: 5_000,
  });

  const login = await service.rotate(visitor.token, {
    ...{ trigger: "login", bindSubject: subject, policy: "remember-me" },
    ...{ device: { id: "phone" }, absoluteTimeoutMs: DAY_MS, notAfterMs: Date.now() + HOUR_MS },
  });
  await service.close();

  const { lastSeenAtMs, idleExpiresAtMs = 0 } = visitor.session;
  expect(idleExpiresAtMs - lastSeenAtMs).toBe(5_000);
  expect(login).toMatchObject({
    kind: "rotated",
    session: { policy: "remember-me", device: { id: "phone" } },
  });
  const session = login.kind === "rotated" ? login.session : expect.fail("not rotated");
  expect(session.absoluteExpiresAtMs - session.createdAtMs).toBeLessThanOrEqual(HOUR_MS);
});

async function anonymous(
  policy: string,
  request: Partial<CreateSessionRequest> = {},
): Promise<string> {
  return (await api.create({ ...request, subject: "", policy })).token;
}

async function logIn(token: string, request: Partial<RotateSessionRequest> = {}) {
  const login = { trigger: RotationTrigger.LOGIN, bindSubject: subject };
  return await api.rotate({ ...login, ...request, token });
}

/** The parts that both ways to a new session take. */
type Terms = Pick<Partial<CreateSessionRequest>, "policy" | "lifetime" | "aal" | "authenticatedAt">;

async function created(terms: Terms): Promise<Session | undefined> {
  return (await api.create({ ...terms, subject })).session;
}

async function loggedIn(terms: Terms): Promise<Session | undefined> {
  return (await logIn(await anonymous("anonymous"), terms)).session;
}

function device(id: string, ipAddress = ""): NonNullable<CreateSessionRequest["device"]> {
  return { id, ipAddress, name: "", userAgent: "" };
}

function lifetime(given: Partial<SessionLifetime>): SessionLifetime {
  return { ...SessionLifetime.create(), ...given };
}

function seconds(count: number): Duration {
  return { seconds: BigInt(count), nanos: 0 };
}

function instant(atMs: number): Timestamp {
  return { seconds: BigInt(Math.floor(atMs / 1000)), nanos: (atMs % 1000) * 1_000_000 };
}

function millisOf(at: Timestamp | undefined): number {
  return at === undefined ? NaN : Number(at.seconds) * 1000 + at.nanos / 1_000_000;
}

function idleTimeOf(session: Session | undefined): number {
  return millisOf(session?.idleExpiresAt) - millisOf(session?.lastSeenAt);
}

function lifeOf(session: Session | undefined): number {
  return millisOf(session?.absoluteExpiresAt) - millisOf(session?.createdAt);
}
