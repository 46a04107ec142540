// The authority's side of P-172. test/adapters/express-session/unmoved.test.ts has the adapter's.

import { randomUUID } from "node:crypto";

import { createMemoryStore } from "#server/store/memory/memory-store.ts";
import type { SessionStore } from "#server/store/session-store.ts";
import { ImportOutcome, UpdateSubjectSessionsRequest } from "@coatcheck/proto";
import { beforeEach, expect, it } from "vitest";

import { exchange, importOne } from "../../kit/clients/migration.ts";
import { failure, invoke, type SessionApi } from "../../kit/clients/session-api.ts";
import { keysSection } from "../../kit/deployment/encryption-keys.ts";
import { deployment } from "../../kit/deployment/vitest.ts";
import { boundStore, type Intercept, wrappedStore } from "../../kit/store/wrapped-store.ts";

let api: SessionApi;
let intercept: Intercept;

beforeEach(async () => {
  intercept = {};
  ({ api } = await deployment.startAuthority({ createStore: wrappedStore(intercept) }));
  await register(["acme"]);
});

async function register(tenantIds: string[]) {
  return await invoke(api.client.registerMigration.bind(api.client), { tenantIds });
}

async function move(marksDigest = "", key = { tenantId: "acme", foreignId: randomUUID() }) {
  return await importOne(api, key, { move: { marksDigest } });
}

async function demote(): Promise<void> {
  const request = { tenantId: "acme", subject: "alice", set: new Map([["role", "guest"]]) };
  await invoke(
    api.client.updateSubjectSessions.bind(api.client),
    UpdateSubjectSessionsRequest.create(request),
  );
}

it("refuses a marked move without storing anything, and no plain import", async () => {
  const key = { tenantId: "acme", foreignId: randomUUID() };
  await api.revokeSubject({ subject: "alice" });

  expect(await move("", key)).toMatchObject({
    outcome: ImportOutcome.ENDED,
    refusal: { marksDigest: expect.stringMatching(/^[\w-]{8}$/) as string, overLimit: false },
  });

  expect((await exchange(api, key)).token).toBe("");
  expect((await importOne(api, key)).outcome).toBe(ImportOutcome.IMPORTED);
});

it("accepts a refusal's digest until the next mark", async () => {
  await api.revokeSubject({ subject: "alice" });
  const marksDigest = (await move()).refusal?.marksDigest;
  expect((await move(marksDigest)).outcome).toBe(ImportOutcome.IMPORTED);

  await demote();

  expect((await move(marksDigest)).refusal).toBeDefined();
});

it("does not accept a digest after the same update has been repeated", async () => {
  await demote();
  const marksDigest = (await move()).refusal?.marksDigest;
  expect((await move(marksDigest)).outcome).toBe(ImportOutcome.IMPORTED);

  await demote();

  expect((await move(marksDigest)).refusal).toBeDefined();
});

it.each([
  ["revocation", () => api.revokeSubject({ subject: "alice" })],
  ["subject update", demote],
])("refuses a move if a %s arrives between its check and its creation", async (_name, act) => {
  intercept.after = async (method) => {
    if (method !== "readMoveMarks") return;
    intercept.after = undefined;
    await act();
  };

  expect((await move()).refusal).toBeDefined();

  expect((await api.list({ subject: "alice" })).sessions).toEqual([]);
});

it("moves a session if a harmless update arrives during its check", async () => {
  intercept.after = async (method) => {
    if (method !== "readMoveMarks") return;
    intercept.after = undefined;
    await demote();
  };
  const session = { attributes: new Map([["role", "guest"]]) };

  const key = { tenantId: "acme", foreignId: randomUUID() };
  const { outcome } = await importOne(api, key, { session, move: {} });

  expect(outcome).toBe(ImportOutcome.IMPORTED);
});

it("refuses every user's move once a mark could not be stored, but no visitor's", async () => {
  const overflow = "a revision";
  const createStore: typeof createMemoryStore = (options) => {
    const store = createMemoryStore(options);
    const readMoveMarks: SessionStore["readMoveMarks"] = async (query) => ({
      ...(await store.sessions.readMoveMarks(query)),
      overflow,
    });
    return { ...boundStore(store), sessions: { ...store.sessions, readMoveMarks } };
  };
  ({ api } = await deployment.startAuthority({ createStore }));
  const key = { tenantId: "acme", foreignId: randomUUID() };

  const visitor = await importOne(api, key, { session: { subject: "" }, move: {} });

  expect(visitor.outcome).toBe(ImportOutcome.IMPORTED);
  expect((await move()).refusal?.overLimit).toBe(true);
});

it("compares an update's values under the encryption key", async () => {
  const configuration = { encryption: keysSection(deployment, { ids: ["a"], write: "a" }) };
  const marked: unknown[] = [];
  intercept.before = (method, command) => {
    if (method === "announceChange") marked.push(Reflect.get(command as object, "values"));
  };
  await demote();
  const [plain] = marked.splice(0);
  ({ api } = await deployment.startAuthority({
    configuration,
    createStore: wrappedStore(intercept),
  }));
  await register(["acme"]);
  await demote();
  const session = { attributes: new Map([["role", "guest"]]) };

  const key = { tenantId: "acme", foreignId: randomUUID() };
  const { outcome } = await importOne(api, key, { session, move: {} });

  expect(outcome).toBe(ImportOutcome.IMPORTED);
  expect(marked[0]).not.toEqual(plain);
});

it("rejects an empty tenant id, which would register all tenants", async () => {
  expect(await failure(register([""]))).toMatchObject({ reason: "INVALID_FIELD" });
});
