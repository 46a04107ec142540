import { randomUUID } from "node:crypto";

import { type ProviderLogin, RotationTrigger, ValidationOutcome } from "@coatcheck/proto";
import { beforeEach, describe, expect, it } from "vitest";

import { failure } from "../../kit/clients/session-api.ts";
import { suiteDeployment } from "../../kit/deployment/vitest.ts";

let subject = "";
const { api } = await suiteDeployment().startAuthority();

beforeEach(() => {
  subject = randomUUID();
});

const provider: ProviderLogin = {
  issuer: "https://id.example",
  clientId: "shop",
  subject: "248289761001",
  sessionId: "08a5019c",
  // The provider's clock is an hour ahead.
  issuedAt: { seconds: BigInt(Math.floor(Date.now() / 1000) + 3600), nanos: 0 },
};

function map(entries: Record<string, string>): Map<string, string> {
  return new Map(Object.entries(entries));
}

/** Creates an anonymous session and returns a request that logs it in. */
async function prepareLogin(attributes: Record<string, string> = {}) {
  const { token } = await api.create({ subject: "", attributes: map(attributes) });
  return { token, trigger: RotationTrigger.LOGIN, bindSubject: subject, requestId: subject };
}

describe("the provider login of a session", () => {
  it("is stored by a creation and by a login, and survives an update", async () => {
    const created = await api.create({ subject, provider });
    const bound = await api.rotate({ ...(await prepareLogin()), provider });
    await api.update({ sessionId: created.session?.sessionId ?? "", set: map({ a: "1" }) });

    for (const { token } of [created, bound]) {
      expect((await api.validate(token)).session?.provider).toEqual(provider);
    }
  });

  it.each([
    ["issuer", { issuer: "" }],
    ["client_id", { clientId: "" }],
    ["session_id", { subject: "", sessionId: "" }],
    ["issued_at", { issuedAt: undefined }],
  ])("requires %s", async (field, change) => {
    const refused = await failure(api.create({ subject, provider: { ...provider, ...change } }));

    expect(refused.metadata["field"]).toBe(`provider.${field}`);
  });
});

describe("attributes at login", () => {
  it("are merged into those of the anonymous session, also on a retry", async () => {
    const login = {
      ...(await prepareLogin({ cart: "7", state: "xyz", theme: "light" })),
      attributes: map({ theme: "dark", role: "buyer" }),
      removeAttributes: ["state"],
    };

    const bound = await api.rotate(login);

    expect(bound.session?.attributes).toEqual(map({ cart: "7", role: "buyer", theme: "dark" }));
    expect((await api.rotate(login)).token).toBe(bound.token);
  });

  it.each([
    ["too large in total", { more: "x".repeat(5000) }],
    ["a denied name", { password: "hunter2" }],
  ])("leave the anonymous session untouched if they are %s", async (_, attributes) => {
    const login = await prepareLogin({ cart: "x".repeat(5000) });

    const refused = await failure(api.rotate({ ...login, attributes: map(attributes) }));

    expect(refused).toMatchObject({ reason: "INVALID_FIELD", metadata: { field: "attributes" } });
    expect((await api.validate(login.token)).outcome).toBe(ValidationOutcome.VALID);
    expect((await api.list({ subject })).sessions).toEqual([]);
  });
});

describe.each([
  ["attributes", { attributes: map({ a: "1" }) }],
  ["remove_attributes", { removeAttributes: ["a"] }],
  ["provider", { provider }],
])("%s in a rotation", (field, data) => {
  it("requires bind_subject", async () => {
    const refused = await failure(
      api.rotate({ ...(await prepareLogin()), ...data, bindSubject: "" }),
    );

    expect(refused.metadata["field"]).toBe(field);
  });

  it("is refused, not ignored, if the session already has the subject", async () => {
    const { token } = await api.create({ subject });
    const login = { token, trigger: RotationTrigger.LOGIN, bindSubject: subject, ...data };

    expect((await failure(api.rotate(login))).reason).toBe("SUBJECT_ALREADY_BOUND");
  });

  it("distinguishes two requests with one request id", async () => {
    const login = await prepareLogin();
    await api.rotate(login);

    expect((await failure(api.rotate({ ...login, ...data }))).reason).toBe("REQUEST_ID_REUSED");
  });
});
