// Tests the settings of a new session: its policy, the lifetime that the request asks for, and the
// policy's requirements for authentication.

import { randomUUID } from "node:crypto";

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
import { beforeEach, describe, expect, it } from "vitest";

import { failure } from "../../kit/clients/session-api.ts";
import { deployment, suiteDeployment } from "../../kit/deployment/vitest.ts";

const MINUTE_MS = 60_000;
const HOUR_MS = 60 * MINUTE_MS;
const DAY_MS = 24 * HOUR_MS;

let subject = "";

const authority = await suiteDeployment().startAuthority({
  policies: {
    guest: { idleTimeoutMs: MINUTE_MS, absoluteTimeoutMs: 5 * MINUTE_MS },
    single: { maxSessionsPerDevice: 1, deviceLimitAction: "deny" },
  },
});
const { api } = authority;

beforeEach(() => {
  subject = randomUUID();
});

describe("the policy of an anonymous session after login", () => {
  it("is the policy named in the login request, whose timeouts then apply", async () => {
    const before = await anonymous("guest");

    const { session } = await logIn(before, { policy: "remember-me" });

    expect(session).toMatchObject({ policy: "remember-me", idleExpiresAt: undefined });
    expect(lifetimeOf(session)).toBe(30 * DAY_MS);
  });

  it("is the login policy that the anonymous session's policy specifies, if the request names none", async () => {
    const { session } = await logIn(await anonymous("anonymous"));

    expect(session?.policy).toBe("default");
    expect(lifetimeOf(session)).toBe(12 * HOUR_MS);
  });

  it("stays the same if neither the request nor the current policy names a login policy", async () => {
    const { session } = await logIn(await anonymous("guest"));

    expect(session?.policy).toBe("guest");
    expect(lifetimeOf(session)).toBe(5 * MINUTE_MS);
  });

  it("must be configured, or the login fails with UNKNOWN_POLICY and changes nothing", async () => {
    const token = await anonymous("guest");

    expect(await failure(logIn(token, { policy: "nosuch" }))).toMatchObject({
      code: "INVALID_ARGUMENT",
      reason: "UNKNOWN_POLICY",
    });
    expect((await api.list({ subject })).sessions).toEqual([]);
    expect((await api.validate(token)).outcome).toBe(ValidationOutcome.VALID);
  });

  it("must be the same in a retry with the same request id, as must the lifetime and the device", async () => {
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

  it("enforces its IP binding against the address in the login request, not the earlier address", async () => {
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

  it("cannot be changed by a second login, and neither can the lifetime", async () => {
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
])("the lifetime requested in $at", ({ make }) => {
  it("applies if it is shorter than the policy's timeouts", async () => {
    const session = await make({
      lifetime: lifetime({ idleTimeout: seconds(60), absoluteTimeout: seconds(600) }),
    });

    expect(lifetimeOf(session)).toBe(10 * MINUTE_MS);
    expect(idleTimeOf(session)).toBe(MINUTE_MS);
  });

  it("cannot extend a session beyond the policy's timeouts", async () => {
    const session = await make({
      lifetime: lifetime({
        ...{ idleTimeout: seconds(86_400), absoluteTimeout: seconds(86_400 * 90) },
        notAfter: instant(Date.now() + 90 * DAY_MS),
      }),
    });

    expect(lifetimeOf(session)).toBe(12 * HOUR_MS);
    expect(idleTimeOf(session)).toBe(30 * MINUTE_MS);
  });

  it("ends the session no later than not_after, such as the expiry of an identity provider's login", async () => {
    const notAfter = instant(Date.now() + HOUR_MS);

    const session = await make({ lifetime: lifetime({ notAfter }) });

    // The lifetime is one hour, minus the duration of the calls and the authority's 1 s allowance
    // for creating the session.
    expect(lifetimeOf(session)).toBeLessThanOrEqual(HOUR_MS - 1000);
    expect(lifetimeOf(session)).toBeGreaterThan(HOUR_MS / 2);
  });

  it("gives an idle timeout to a session whose policy has none", async () => {
    const session = await make({
      policy: "remember-me",
      lifetime: lifetime({ idleTimeout: seconds(3600) }),
    });

    expect(idleTimeOf(session)).toBe(HOUR_MS);
    expect(lifetimeOf(session)).toBe(30 * DAY_MS);
  });

  it("is rejected if not_after is in the past or a timeout is below one second", async () => {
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

describe("a policy that requires a minimum AAL and a recent authentication", () => {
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

  it("accepts a recent authentication with the required AAL", async () => {
    const login = { ...strong, authenticatedAt: instant(Date.now() - 2 * MINUTE_MS) };

    expect(await created(login)).toMatchObject({ policy: "banking", aal: 2 });
    expect(await loggedIn(login)).toMatchObject({ policy: "banking", aal: 2 });
  });
});

it("rejects a session beyond the per-device limit, and names max_sessions_per_device in the error", async () => {
  const login = { subject, policy: "single", device: device("laptop") };
  await api.create(login);

  expect(await failure(api.create(login))).toMatchObject({
    code: "FAILED_PRECONDITION",
    reason: "SESSION_LIMIT_REACHED",
    metadata: { limit: "max_sessions_per_device", live_sessions: "1" },
  });
});

describe("an attribute whose name suggests a secret (S-13)", () => {
  const card = new Map([["payment/Card-Number", "4111111111111111"]]);

  it("is rejected by create and update, with an error that gives the denied name but not the value", async () => {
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

  it("can be named in a removal, because an older version may have stored it", async () => {
    const { session } = await api.create({ subject });

    const update = api.update({ sessionId: session?.sessionId ?? "", remove: ["password"] });

    expect((await update).session?.sessionId).toBe(session?.sessionId);
  });
});

it("lets the SDK set a policy and lifetime at creation and at login, and a device at login", async () => {
  const service = deployment.sdk(authority);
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

/** The request fields that CreateSession and a login by RotateSession have in common. */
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

function lifetime(overrides: Partial<SessionLifetime>): SessionLifetime {
  return { ...SessionLifetime.create(), ...overrides };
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

function lifetimeOf(session: Session | undefined): number {
  return millisOf(session?.absoluteExpiresAt) - millisOf(session?.createdAt);
}
