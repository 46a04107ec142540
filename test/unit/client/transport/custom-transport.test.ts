import { createSessionClient, type SessionClient, type Transport } from "@coatcheck/client";
import { afterEach, beforeEach, describe, expect, it } from "vitest";

import { ManualClock } from "../../../kit/time/manual-clock.js";
import { RECOVERY_TOKEN, SESSION_ID, TOKEN, validReply } from "../support/client-harness.js";
import { authorityError, FakeTransport } from "../support/fake-transport.js";
import { session } from "../support/fixtures.js";

const STORED = session({ sessionId: SESSION_ID });
const REVOKED = {
  found: true,
  alreadyRevoked: false,
  revision: undefined,
  achieved: "committed",
  effectiveWithinMs: 0,
} as const;

let inner: FakeTransport;
let sent: string[];
let client: SessionClient;

function note<Reply>(line: string, reply: Reply): Promise<Reply> {
  sent.push(line);
  return Promise.resolve(reply);
}

/** A transport as a program written for the first release declares it. */
function olderTransport(): Transport {
  const issued = { session: STORED, token: TOKEN, recoveryToken: "", revision: undefined };
  const rotated = { previousValidForMs: 0, replacedRevision: undefined, ended: undefined };
  return {
    validate: () => note("validate", validReply()),
    touch: (uses) => inner.touch(uses),
    create: () => note("create", { ...issued, evicted: [] }),
    get: (sessionId: string) => {
      sent.push(`get ${sessionId}`);
      return inner.get({ sessionId, tenantId: "", subject: undefined });
    },
    list: () => note("list", { sessions: [STORED], nextPageToken: "" }),
    update: () => note("update", issued),
    rotate: () => note("rotate", { ...issued, ...rotated, outcome: "valid" as const }),
    revoke: () => note("revoke", REVOKED),
    revokeSubject: () => note("revokeSubject", { ...REVOKED, revokedCountEstimate: 1 }),
    sync: (call, options) => inner.sync(call, options),
    watch: (call, listener) => inner.watch(call, listener),
    close: () => {
      inner.close();
    },
  };
}

function clientOf(transport: Transport, tenantIds = ["acme"]): SessionClient {
  const clock = new ManualClock();
  return createSessionClient({ target: "", tenantIds, clientName: "test", clock, transport });
}

beforeEach(() => {
  inner = new FakeTransport();
  inner.storedSession = STORED;
  sent = [];
  client = clientOf(olderTransport());
});

afterEach(async () => {
  await client.close();
});

describe("a custom transport of the older shape", () => {
  it("serves every call of the first release, and its get receives the session id", async () => {
    await client.create({ subject: "ada" });
    expect(await client.validate(TOKEN)).toMatchObject({ kind: "valid" });
    expect(await client.get(SESSION_ID)).toBe(STORED);
    await client.list("ada");
    await client.rotate(TOKEN, { trigger: "periodic" });
    await client.revoke({ token: TOKEN });
    await client.revokeSubject("ada");
    await client.update(SESSION_ID, {});
    await client.revoke({ sessionId: SESSION_ID });
    await client.close();

    const get = `get ${SESSION_ID}`;
    expect(sent).toEqual([
      ...["create", "validate", get, "list", "rotate", "revoke", "revokeSubject"],
      ...[get, "update", get, "revoke"],
    ]);
    expect(inner.isClosed).toBe(true);
  });

  const login = { trigger: "login", bindSubject: "ada" } as const;

  it.each<[string, () => Promise<unknown>]>([
    ["history", () => client.history(SESSION_ID)],
    ["recover", () => client.recover(RECOVERY_TOKEN)],
    ["exchange", () => client.exchange("old")],
    ["revokeImported", () => client.revokeImported("old")],
    ["revokeTenant", () => client.revokeTenant()],
    ["an owner condition", () => client.get(SESSION_ID, { subject: "ada" })],
    ["an owner condition", () => client.update(SESSION_ID, { anonymous: true })],
    ["an owner condition", () => client.revoke({ sessionId: SESSION_ID }, { subject: "ada" })],
    ["an owner condition", () => client.revoke({ token: TOKEN }, { subject: "ada" })],
    ["keys", () => client.get(SESSION_ID, { keys: ["a"] })],
    ["prefix", () => client.get(SESSION_ID, { prefix: "a" })],
    ["notAfterMs", () => client.create({ subject: "ada", notAfterMs: 1 })],
    ["idleTimeoutMs", () => client.rotate(TOKEN, { ...login, idleTimeoutMs: 1_000 })],
    ["policy", () => client.rotate(TOKEN, { ...login, policy: "banking" })],
    ["device", () => client.rotate(TOKEN, { ...login, device: { id: "phone" } })],
  ])("is not sent a call that needs %s (%#)", async (feature, call) => {
    const refusal = call();

    await expect(refusal).rejects.toMatchObject({ reason: "not-implemented", applied: "no" });
    await expect(refusal).rejects.toThrow(`Cannot use ${feature}`);
    expect(sent).toEqual([]);
  });

  it("is not sent a validation for any tenant", async () => {
    await using several = clientOf(olderTransport(), ["acme", "globex"]);

    const result = await several.validateAnyTenant(TOKEN);

    expect(result).toEqual({ kind: "unavailable", reason: "not-implemented" });
    expect(sent).toEqual([]);
  });

  it("neither shows nor changes the session of another tenant by its id", async () => {
    inner.storedSession = session({ sessionId: SESSION_ID, tenantId: "globex" });
    const notFound = { reason: "session-not-found" };

    await expect(client.get(SESSION_ID)).rejects.toMatchObject(notFound);
    await expect(client.update(SESSION_ID, {})).rejects.toMatchObject(notFound);
    expect(await client.revoke({ sessionId: SESSION_ID })).toMatchObject({ found: false });
    expect(new Set(sent)).toEqual(new Set([`get ${SESSION_ID}`]));
  });

  it("is not sent a change if reading the session's tenant fails", async () => {
    inner.storedSession = authorityError("unreachable");

    await expect(client.revoke(STORED)).rejects.toMatchObject({ reason: "unreachable" });
    expect(sent).not.toContain("revoke");
  });

  it("is sent a change if its get is a stub", async () => {
    inner.storedSession = new Error("not needed in this test");

    expect(await client.revoke(STORED)).toMatchObject({ found: true });
  });
});

describe("a custom transport of the current shape", () => {
  it("receives the whole call in get, with its owner condition", async () => {
    const calls: unknown[] = [];
    const transport: Transport = {
      ...olderTransport(),
      history: () => Promise.resolve([]),
      get: (call) => {
        calls.push(call);
        return Promise.resolve(STORED);
      },
    };
    await using current = clientOf(transport);

    await current.get(SESSION_ID, { subject: STORED.subject });

    expect(calls).toEqual([{ sessionId: SESSION_ID, tenantId: "acme", subject: STORED.subject }]);
  });
});
