import { createHash, randomUUID } from "node:crypto";

import { deriveSecret, formatToken, mintSessionId } from "#server/session/token.ts";
import { ListAuditEventsRequest, RotationTrigger, ValidationOutcome } from "@coatcheck/proto";
import { beforeEach, describe, expect, it } from "vitest";

import { failure, invoke } from "../../kit/clients/session-api.ts";
import { suiteDeployment } from "../../kit/deployment/vitest.ts";

/*
 * Tests the ownership preconditions of the gRPC API: `tenant_id` on every call that identifies a
 * session by its id or token, and `subject` on get, update and revoke.
 */

let subject = "";
let token = "";
let sessionId = "";
const { api } = await suiteDeployment().startAuthority();

beforeEach(() => {
  subject = randomUUID();
});

beforeEach(async () => {
  const created = await api.create({ subject });
  ({ token } = created);
  sessionId = created.session?.sessionId ?? "";
});

/** Calls every RPC that accepts the precondition on one session, and returns the results. */
async function callAll(
  named: { readonly sessionId: string; readonly token: string },
  condition: { readonly tenantId?: string; readonly subject?: string },
): Promise<object[]> {
  const { tenantId = "" } = condition;
  const tokenSha256 = createHash("sha256").update(named.token).digest();
  return [
    { ...(await failure(api.get(named.sessionId, condition))), metadata: {} },
    { ...(await failure(api.update({ sessionId: named.sessionId, ...condition }))), metadata: {} },
    await api.revokeFromHead({
      target: { $case: "sessionId", value: named.sessionId },
      ...condition,
    }),
    await api.revokeFromHead({
      target: { $case: "ownedSessionId", value: named.sessionId },
      ...condition,
    }),
    {
      ...(await failure(api.update({ ownedSessionId: named.sessionId, ...condition }))),
      metadata: {},
    },
    await api.revokeFromHead({ target: { $case: "token", value: named.token }, ...condition }),
    ...(condition.subject === undefined
      ? [
          await api.touch([{ sessionId: named.sessionId, tokenSha256, tenantId }]),
          await api.rotate({ token: named.token, trigger: RotationTrigger.PERIODIC, tenantId }),
          await api.rotate({
            token: named.token,
            trigger: RotationTrigger.LOGIN,
            aal: 2,
            tenantId,
          }),
        ]
      : []),
  ];
}

/** Returns a well-formed token that belongs to no session. */
function unknownToken(partition: number): string {
  const source = { key: randomUUID(), nonce: Buffer.alloc(16, 1) };
  return formatToken(mintSessionId(partition), deriveSecret(source));
}

async function auditOf(tenantId: string): Promise<number> {
  const listAuditEvents = api.admin.listAuditEvents.bind(api.admin);
  const request = { ...ListAuditEventsRequest.create({ tenantId, sessionId }), pageSize: 500 };
  return (await invoke(listAuditEvents, request)).events.length;
}

describe("a tenant or subject precondition that is not met", () => {
  it.each([
    ["another tenant", { tenantId: "globex" }],
    ["another subject", { tenantId: "acme", subject: "mallory" }],
    ["an empty subject", { tenantId: "acme", subject: "" }],
    [
      "the same subject in another tenant",
      {
        tenantId: "globex",
        get subject() {
          return subject;
        },
      },
    ],
  ])("gets the same response as a nonexistent session: %s", async (_name, condition) => {
    const partition = Number.parseInt(sessionId.slice(0, 2), 16);
    const nonexistent = { sessionId: mintSessionId(partition), token: unknownToken(partition) };
    const before = await auditOf("acme");

    const results = await callAll({ sessionId, token }, condition);
    const unknown = await callAll(nonexistent, condition);

    expect(results).toEqual(unknown);
    expect(await auditOf("acme")).toBe(before);
    expect((await api.validate(token)).outcome).toBe(ValidationOutcome.VALID);
    expect((await api.get(sessionId)).session).toMatchObject({ version: 1n });
  });

  it("is checked before an idempotent retry is given the original result", async () => {
    const rotate = { token, trigger: RotationTrigger.LOGIN, requestId: randomUUID() };
    const own = await api.rotate({ ...rotate, tenantId: "acme" });
    const update = { sessionId, set: new Map([["a", "1"]]), requestId: randomUUID() };
    await api.update({ ...update, tenantId: "acme", subject });
    const target = { $case: "sessionId", value: sessionId } as const;
    const revoke = { target, requestId: randomUUID() };
    await api.revoke({ ...revoke, tenantId: "acme", subject });

    expect((await api.rotate({ ...rotate, tenantId: "globex" })).token).toBe("");
    for (const other of [{ tenantId: "globex" }, { tenantId: "acme", subject: "mallory" }]) {
      expect((await failure(api.update({ ...update, ...other }))).reason).toBe("SESSION_NOT_FOUND");
      expect((await api.revoke({ ...revoke, ...other })).found).toBe(false);
    }

    expect(own.token).not.toBe("");
    // A session's tenant and subject never change, so they are not compared when a retry is
    // matched. A retry without the precondition counts as the same request.
    expect(await api.revoke(revoke)).toMatchObject({ found: true, alreadyRevoked: false });
  });

  it("prevents a login to another tenant's anonymous session", async () => {
    const anonymous = await api.create({ subject: "" });
    const login = {
      token: anonymous.token,
      trigger: RotationTrigger.LOGIN,
      bindSubject: subject,
      requestId: randomUUID(),
    };

    expect(await api.rotate({ ...login, tenantId: "globex" })).toMatchObject({
      outcome: ValidationOutcome.NOT_FOUND,
      token: "",
    });
    const bound = await api.rotate({ ...login, tenantId: "acme" });
    expect(bound.outcome).toBe(ValidationOutcome.VALID);
    expect((await api.rotate({ ...login, tenantId: "globex" })).token).toBe("");
  });
});

describe("a tenant or subject precondition", () => {
  it("lets get, update, rotate and revoke succeed if it is met", async () => {
    const met = { tenantId: "acme", subject };

    expect((await api.get(sessionId, met)).session?.subject).toBe(subject);
    expect((await api.get(sessionId)).session?.subject).toBe(subject);
    expect(
      (await api.update({ sessionId, set: new Map([["a", "1"]]), ...met })).session,
    ).toBeDefined();
    const { outcome } = await api.rotate({
      token,
      trigger: RotationTrigger.PERIODIC,
      tenantId: "acme",
    });
    expect(outcome).toBe(ValidationOutcome.VALID);
    const target = { $case: "sessionId", value: sessionId } as const;
    expect((await api.revoke({ target, ...met })).found).toBe(true);
  });

  it("with a subject but no tenant is rejected as an invalid subject field", async () => {
    const target = { $case: "sessionId", value: sessionId } as const;
    const calls = [
      api.get(sessionId, { subject }),
      api.update({ sessionId, subject }),
      api.revoke({ target, subject: "" }),
    ];

    for (const failed of await Promise.all(calls.map((call) => failure(call)))) {
      expect(failed).toMatchObject({
        reason: "INVALID_FIELD",
        metadata: { field: "subject", bound: "unset unless tenant_id is set" },
      });
    }
    expect((await api.validate(token)).outcome).toBe(ValidationOutcome.VALID);
  });
});

describe("a session identified by owned_session_id", () => {
  it("can be updated and revoked if the tenant and subject match", async () => {
    const own = { tenantId: "acme", subject };
    const set = new Map([["theme", "dark"]]);
    const requestId = randomUUID();
    const updated = await api.update({ ownedSessionId: sessionId, set, requestId, ...own });
    expect(updated.session).toMatchObject({ sessionId, version: 2n });
    // A retry that uses session_id instead of owned_session_id counts as the same request.
    expect(await api.update({ sessionId, set, requestId })).toEqual(updated);

    const target = { $case: "ownedSessionId", value: sessionId } as const;
    expect(await api.revoke({ target, ...own })).toMatchObject({ found: true });
    expect((await api.validate(token)).outcome).toBe(ValidationOutcome.REVOKED);
  });

  it("is rejected if tenant_id is missing, the id is malformed, or session_id is also set", async () => {
    const target = { $case: "ownedSessionId", value: sessionId } as const;
    const misspelt = { $case: "ownedSessionId", value: "x" } as const;
    const refusals = [
      await failure(api.revoke({ target })),
      await failure(api.revoke({ target: misspelt, tenantId: "acme" })),
      await failure(api.update({ ownedSessionId: sessionId })),
      await failure(api.update({ ownedSessionId: "x", tenantId: "acme" })),
      await failure(api.update({ ownedSessionId: sessionId, sessionId, tenantId: "acme" })),
    ];

    expect(refusals.map(({ reason, metadata }) => [reason, metadata["field"]])).toEqual([
      ["INVALID_FIELD", "tenant_id"],
      ["INVALID_FIELD", "owned_session_id"],
      ["INVALID_FIELD", "tenant_id"],
      ["INVALID_FIELD", "owned_session_id"],
      ["INVALID_FIELD", "owned_session_id"],
    ]);
  });
});
