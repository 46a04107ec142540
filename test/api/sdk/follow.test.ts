// Follows sessions with only the validator role, through the SDK and through raw gRPC calls.

import type { SessionClient } from "#client/session-client.ts";
import type { Authority } from "#server/authority/create-authority.ts";
import { millisToDuration } from "#server/session/codec/convert.ts";
import {
  type FollowedSession,
  ListAuditEventsRequest,
  RotationTrigger,
  TouchMode,
  UpdateSessionRequest,
  type ValidateSessionRequest,
  type ValidateSessionResponse,
  ValidationOutcome,
} from "@coatcheck/proto";
import { beforeEach, describe, expect, it } from "vitest";

import { type SessionApi, failure, invoke } from "../../kit/clients/session-api.ts";
import { callersSection, keyedCaller } from "../../kit/deployment/callers.ts";
import { LONG_TIMING } from "../../kit/deployment/timing.ts";
import { deployment } from "../../kit/deployment/vitest.ts";
import { eventually } from "../../kit/time/eventually.ts";

const ISSUER = keyedCaller("issuer", ["issuer", "revoker", "auditor"], "*");
const EDGE = keyedCaller("edge", ["validator"], ["acme"]);
const OTHER = keyedCaller("other", ["validator"], ["globex"]);

let authority: Authority;
let issuer: SessionApi;
let edge: SessionApi;
let sdk: SessionClient;

beforeEach(async () => {
  authority = await deployment.startAuthority({
    configuration: {
      ...callersSection([ISSUER, EDGE, OTHER]),
      policies: { default: { rotation_grace: "0s" } },
    },
    limits: { missesPerSessionMax: 3, missesPerCallerMax: 10 },
  });
  issuer = deployment.api(authority, { serviceKey: ISSUER.key });
  edge = deployment.api(authority, { serviceKey: EDGE.key });
  sdk = deployment.sdk(authority, { serviceKey: EDGE.key, clientName: "edge" });
});

async function rotate(token: string, trigger: RotationTrigger, times = 1): Promise<string> {
  let current = token;
  for (let turn = 0; turn < times; turn += 1) {
    current = (await issuer.rotate({ token: current, trigger })).token;
  }
  return current;
}

/** Changes the session in a way that makes its followers revalidate. */
async function change(sessionId: string, plan: string): Promise<void> {
  const set = new Map([["plan", plan]]);
  await issuer.update({ ...UpdateSessionRequest.create(), sessionId, set, invalidateCaches: true });
}

/** Causes a marker refusal, and returns the audit trail's refused methods once it appears. */
async function refusedMethods(): Promise<readonly string[]> {
  await failure(edge.create({ tenantId: "acme" }));
  return await eventually(async () => {
    const list = issuer.admin.listAuditEvents.bind(issuer.admin);
    const { events } = await invoke(list, ListAuditEventsRequest.create({ pageSize: 500 }));
    const methods = events.filter(({ statusCode }) => statusCode !== 0).map(({ method }) => method);
    return methods.some((method) => method.endsWith("/CreateSession")) && methods;
  });
}

async function waitForMisses(misses: number): Promise<void> {
  await eventually(() => {
    const { counters, inFlight } = sdk.status();
    return Promise.resolve(counters.misses >= misses && inFlight === 0);
  });
}

async function validateFollowed(
  api: SessionApi,
  followed: FollowedSession,
  request: Partial<ValidateSessionRequest> = {},
): Promise<ValidateSessionResponse> {
  return await api.validate("", { followed, touch: TouchMode.PEEK, ...request });
}

async function createFollowed(): Promise<FollowedSession & { readonly token: string }> {
  const { token, session } = await issuer.create();
  const { tokenFamily } = await edge.validate(token);
  return { token, sessionId: session?.sessionId ?? "", tokenFamily };
}

describe("an SDK that may only validate", () => {
  it.each([1, 3, 7])("follows a session over %i PERIODIC rotations", async (times) => {
    const { token, session } = await issuer.create();
    const { signal } = sdk.follow(token);
    await waitForMisses(1);
    await sdk.ready();

    const current = await rotate(token, RotationTrigger.PERIODIC, times);
    await change(session?.sessionId ?? "", "gold");
    await waitForMisses(2);

    expect(signal.reason).toBeUndefined();
    expect(await refusedMethods()).toEqual(["coatcheck.v1.SessionService/CreateSession"]);

    await rotate(current, RotationTrigger.LOGIN);
    await eventually(() => Promise.resolve(signal.aborted));
    expect(signal.reason).toMatchObject({ kind: "invalid", outcome: "rotated" });
  });
});

describe("the validation of a followed session", () => {
  it("returns the remaining lifetime but no session data, and is not cacheable", async () => {
    const followed = await createFollowed();
    await rotate(followed.token, RotationTrigger.PERIODIC, 6);

    const response = await validateFollowed(edge, followed);

    expect(response).toMatchObject({
      outcome: ValidationOutcome.VALID,
      session: undefined,
      cacheable: false,
      superseded: false,
      tokenFamily: followed.tokenFamily,
      maxStaleness: millisToDuration(LONG_TIMING.authority.maxStalenessMs),
    });
    expect(response.issued).toEqual(followed.tokenFamily);
    expect(Number(response.validFor?.seconds)).toBeGreaterThan(29 * 60);
  });

  it("returns ROTATED after a non-periodic rotation, and REVOKED after a revocation", async () => {
    const followed = await createFollowed();
    const current = await rotate(followed.token, RotationTrigger.CREDENTIAL_CHANGE);
    expect(await validateFollowed(edge, followed)).toMatchObject({
      outcome: ValidationOutcome.ROTATED,
      ended: undefined,
      tokenFamily: undefined,
    });

    await issuer.revoke({ target: { $case: "token", value: current } });
    const { outcome, ended } = await validateFollowed(edge, followed);
    expect(outcome).toBe(ValidationOutcome.REVOKED);
    expect(ended).toBeDefined();
  });

  it("finds no session of another tenant, and refuses a tenant that the caller lacks (S-28)", async () => {
    const followed = await createFollowed();
    const refusal = await failure(validateFollowed(edge, followed, { tenantId: "globex" }));
    const globex = deployment.api(authority, { serviceKey: OTHER.key });
    const foreign = await validateFollowed(globex, followed, { tenantId: "globex" });
    globex.close();

    expect(refusal).toMatchObject({ reason: "CALLER_NOT_ALLOWED" });
    expect(foreign).toMatchObject({ outcome: ValidationOutcome.NOT_FOUND, ended: undefined });
  });

  it("is not rate-limited as token guessing if the session does not exist (S-39)", async () => {
    const { tokenFamily } = await createFollowed();
    const gone = { sessionId: `${hex(tokenFamily?.partition)}${"0".repeat(22)}`, tokenFamily };

    for (let attempt = 0; attempt < 20; attempt += 1) {
      expect((await validateFollowed(edge, gone)).outcome).toBe(ValidationOutcome.NOT_FOUND);
    }
    const { items } = await edge.batch(
      Array.from({ length: 20 }, () => ({ followed: gone, touch: TouchMode.PEEK })),
    );
    expect(items.every(({ result }) => result?.$case === "response")).toBe(true);
  });

  it("is refused with a touch, a token, a malformed id or an invalid token family", async () => {
    const followed = await createFollowed();
    const family = followed.tokenFamily ?? expect.fail("no family");
    const elsewhere = { ...family, partition: (family.partition + 1) % 16 };

    for (const [request, field] of [
      [{ touch: TouchMode.TOUCH }, "touch"],
      [{ touch: TouchMode.UNSPECIFIED }, "touch"],
      [{ token: followed.token }, "token"],
      [{ followed: { ...followed, tokenFamily: undefined } }, "followed.token_family"],
      [{ followed: { ...followed, sessionId: "no id" } }, "followed.session_id"],
      [{ followed: { ...followed, tokenFamily: elsewhere } }, "followed.token_family.partition"],
    ] as const) {
      expect(await failure(validateFollowed(edge, followed, request))).toMatchObject({
        code: "INVALID_ARGUMENT",
        metadata: { field },
      });
    }
  });
});

function hex(partition = 0): string {
  return partition.toString(16).padStart(2, "0");
}

describe("follow with onAttributes", () => {
  async function followRole() {
    const admin = deployment.sdk(authority, { serviceKey: ISSUER.key });
    const { token } = await admin.create({ subject: "ada", attributes: { role: "admin" } });
    const roles: (string | undefined)[] = [];
    await sdk.ready();
    const { signal } = sdk.follow(token, {
      onAttributes: (attributes) => {
        roles.push(attributes?.get("role"));
        throw new Error("a bug in the listener");
      },
    });
    await eventually(() => roles.length > 0);
    return { admin, token: token.reveal(), roles, signal };
  }

  it("reports each change once, and stays open", async () => {
    const { admin, roles, signal } = await followRole();

    await admin.updateSubject("ada", { set: { role: "editor" } });
    await eventually(() => roles.includes("editor"));
    await admin.updateSubject("ada", { set: { role: "guest" } });
    await eventually(() => roles.includes("guest"));

    expect([roles, signal.aborted]).toEqual([["admin", "editor", "guest"], false]);
  });

  it("reports undefined if a periodic rotation has retired the token", async () => {
    const { admin, token, roles, signal } = await followRole();
    await rotate(token, RotationTrigger.PERIODIC);

    await admin.updateSubject("ada", { set: { role: "guest" } });
    await eventually(() => roles.length > 1);

    expect([roles.slice(0, 2), signal.aborted]).toEqual([["admin", undefined], false]);
  });
});
