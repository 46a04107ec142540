import { randomUUID } from "node:crypto";

import { formatToken, randomSecret } from "#server/session/token.ts";
import {
  type CreateSessionRequest,
  InitiatingEntity,
  type PartialMessage,
  RevocationReason,
  ValidationOutcome,
} from "@coatcheck/proto";
import { describe, expect, it } from "vitest";

import { claims, revokeProvider } from "../../kit/clients/provider-calls.ts";
import { failure } from "../../kit/clients/session-api.ts";
import { suiteDeployment } from "../../kit/deployment/vitest.ts";

const { VALID, REVOKED } = ValidationOutcome;
const REPLACED = { reason: RevocationReason.REPLACED, initiatingEntity: InitiatingEntity.USER };

const deployment = suiteDeployment();
const authority = await deployment.startAuthority();
const { api } = authority;

/** Creates a session and replaces it, so that it awaits its successor. */
async function start(first: PartialMessage<CreateSessionRequest> = {}) {
  const subject = randomUUID();
  const { token, session } = await api.create({ subject, ...first });
  const sessionId = session?.sessionId ?? "";
  const byToken = { target: { $case: "token", value: token } } as const;
  const byId = { target: { $case: "sessionId", value: sessionId } } as const;
  await api.revoke({ ...byToken, ...REPLACED });
  function succeed(predecessor: PartialMessage<CreateSessionRequest>["predecessor"] = {}) {
    return api.create({
      subject,
      predecessor: { token, inheritsRevocation: true, ...predecessor },
    });
  }
  return { subject, sessionId, byToken, byId, succeed };
}

type Started = Awaited<ReturnType<typeof start>>;

async function outcomeOf({ token }: { readonly token: string }): Promise<ValidationOutcome> {
  return (await api.validate(token)).outcome;
}

describe.each<[string, (started: Started) => Promise<unknown>]>([
  ["RevokeSession by id", ({ byId }) => api.revoke(byId)],
  [
    "RevokeSession by id with the reason REPLACED",
    ({ byId }) => api.revoke({ ...byId, reason: RevocationReason.REPLACED }),
  ],
  ["BatchRevokeSessions", ({ sessionId }) => api.batchRevoke({ sessionIds: [sessionId] })],
])("%s (P-177)", (_, revoke) => {
  it("revokes the successor", async () => {
    const started = await start();
    const successor = await started.succeed();

    await revoke(started);

    expect(await outcomeOf(successor)).not.toBe(VALID);
  });

  it("bars a successor that does not exist yet", async () => {
    const started = await start();

    await revoke(started);

    expect(await failure(started.succeed())).toMatchObject({ reason: "SESSION_NOT_LIVE" });
  });
});

describe("a successor is neither barred nor revoked", () => {
  it.each<[string, (started: Started) => Promise<unknown>]>([
    ["a revocation by token", ({ byToken }) => api.revoke(byToken)],
    ["a concurrent replacement by id", ({ byId }) => api.revoke({ ...byId, ...REPLACED })],
    [
      "the caller that replaced the session",
      ({ byId, sessionId }) => api.revoke({ ...byId, ownPredecessorId: sessionId }),
    ],
  ])("by %s", async (_, revoke) => {
    const started = await start();

    await revoke(started);
    const successor = await started.succeed();
    await revoke(started);

    expect(await outcomeOf(successor)).toBe(VALID);
  });

  it("by the provider's logout of the earlier login", async () => {
    const provider = claims({ sessionId: randomUUID() });
    const successor = await (await start({ provider })).succeed();

    await revokeProvider(api, provider);

    expect(await outcomeOf(successor)).toBe(VALID);
  });

  it("if its creation does not set inherits_revocation", async () => {
    const { byId, succeed } = await start();

    await api.revoke(byId);
    const successor = await succeed({ inheritsRevocation: undefined });
    await api.revoke(byId);

    expect(await outcomeOf(successor)).toBe(VALID);
  });
});

it("lets no creation without the session's secret divert its revocation", async () => {
  const { sessionId, byId, succeed } = await start();
  const successor = await succeed();
  const other = await succeed({ token: formatToken(sessionId, randomSecret()) });

  const { recoveredSessionId } = await api.revoke(byId);

  expect(recoveredSessionId).toBe(successor.session?.sessionId);
  expect([await outcomeOf(successor), await outcomeOf(other)]).toEqual([REVOKED, VALID]);
});

it("refuses a malformed own_predecessor_id", async () => {
  const { byId } = await start();

  const refused = await failure(api.revoke({ ...byId, ownPredecessorId: "x" }));

  expect(refused).toMatchObject({ reason: "INVALID_FIELD" });
});

it("fails an exception that names a session with a successor, and revokes nothing", async () => {
  const { subject, sessionId, succeed } = await start();
  const successor = await succeed();
  const sessions = deployment.sdk(authority);

  const revocation = sessions.revokeSubject(subject, { exceptSessionId: sessionId });

  await expect(revocation).rejects.toMatchObject({ reason: "except-session-not-live" });
  expect(await outcomeOf(successor)).toBe(VALID);
});
