// A hand-written Transport with exactly the methods and reply fields of this release.

import assert from "node:assert/strict";

import {
  createSessionClient,
  SessionAuthorityError,
  type Session,
  type Transport,
} from "@coatcheck/client";

const TOKEN = "cc1_00000000000000000000000000000000000000000000000000000000000000000002XUhAM";

const SESSION: Session = {
  sessionId: TOKEN.slice(4, 28),
  tenantId: "acme",
  subject: "ada",
  state: "active",
  createdAtMs: 1_000,
  authenticatedAtMs: undefined,
  lastSeenAtMs: 1_000,
  idleExpiresAtMs: undefined,
  absoluteExpiresAtMs: 61_000,
  updatedAtMs: 1_000,
  version: 1,
  policy: "default",
  clientId: "",
  origin: "",
  device: { id: "", name: "", ipAddress: "", userAgent: "" },
  bindingPolicy: { ipAddress: "off", userAgent: "off", deviceId: "off" },
  aal: 0,
  amr: [],
  actor: "",
  attributes: new Map(),
  replacesSessionId: "",
  ended: undefined,
};

const REVISION = { partition: 0, generation: 1, sequence: 0 };
const CHANGED = { session: SESSION, revision: undefined };
const REVOKED = { revision: undefined, achieved: "committed", effectiveWithinMs: 0 } as const;

function createTransport(calls: string[]): Transport {
  function reply<Reply>(call: string, value: Reply): Promise<Reply> {
    calls.push(call);
    return Promise.resolve(value);
  }
  return {
    validate: ({ token }) =>
      reply(`validate ${token}`, {
        outcome: "valid",
        session: SESSION,
        asOf: REVISION,
        issued: REVISION,
        validForMs: 60_000,
        superseded: false,
        authenticationAgeMs: undefined,
        cacheable: false,
        maxStalenessMs: 3_000,
        ended: undefined,
      }),
    touch: (uses) => Promise.resolve(uses.map(() => "valid")),
    create: ({ subject }) =>
      reply(`create ${subject}`, { ...CHANGED, token: TOKEN, recoveryToken: "", evicted: [] }),
    get: (sessionId: string) => reply(`get ${sessionId}`, SESSION),
    list: ({ subject }) => reply(`list ${subject}`, { sessions: [SESSION], nextPageToken: "" }),
    update: ({ sessionId }) => reply(`update ${sessionId}`, CHANGED),
    rotate: ({ trigger }) =>
      reply(`rotate ${trigger}`, {
        ...CHANGED,
        outcome: "valid",
        token: TOKEN,
        recoveryToken: "",
        previousValidForMs: 0,
        replacedRevision: undefined,
        ended: undefined,
      }),
    revoke: ({ target }) =>
      reply(`revoke ${target.kind}`, { ...REVOKED, found: true, alreadyRevoked: false }),
    revokeSubject: ({ scope }) =>
      reply(`revokeSubject ${scope.kind}`, { ...REVOKED, revokedCountEstimate: 1 }),
    sync: () =>
      Promise.reject(
        new SessionAuthorityError({ reason: "unreachable", applied: "no", message: "No log" }),
      ),
    watch: () => ({ cancel: () => undefined }),
    close: () => calls.push("close"),
  };
}

export async function useCustomTransport(): Promise<void> {
  const calls: string[] = [];
  const transport = createTransport(calls);
  const options = { target: "", tenantId: "acme", clientName: "shop", deadlineMs: 60_000 };
  const client = createSessionClient({ ...options, transport });
  const { sessionId } = SESSION;

  const { token } = await client.create({ subject: "ada" });
  assert.equal((await client.validate(token)).kind, "valid");
  assert.equal((await client.get(sessionId)).subject, "ada");
  assert.equal((await client.list("ada")).sessions.length, 1);
  await client.update(sessionId, { set: { theme: "dark" } });
  assert.equal((await client.rotate(token, { trigger: "periodic" })).kind, "rotated");
  assert.equal((await client.revoke({ sessionId })).found, true);
  await client.revokeSubject("ada");
  await client.close();

  // The SDK may read a session more than once.
  assert.deepEqual(
    [...new Set(calls)],
    [
      "create ada",
      `validate ${TOKEN}`,
      `get ${sessionId}`,
      "list ada",
      `update ${sessionId}`,
      "rotate periodic",
      "revoke session-id",
      "revokeSubject all",
      "close",
    ],
  );
}
