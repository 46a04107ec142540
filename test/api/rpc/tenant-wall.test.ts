import type { SessionClient } from "@coatcheck/client";
import { beforeEach, describe, expect, it } from "vitest";

import { deployment, suiteDeployment } from "../../kit/deployment/vitest.ts";

/*
 * Tests isolation through the SDK. Whatever id or token a client is given, it cannot access another
 * tenant's session. If the call names a subject, it cannot access another subject's session either.
 */

let acme: SessionClient;
let globex: SessionClient;

const authority = await suiteDeployment().startAuthority();

beforeEach(() => {
  acme = deployment.sdk(authority);
  globex = deployment.sdk(authority, { tenantId: "globex" });
});

/** Summarizes a call's result or error as a short string, such as "found" or "not-found". */
async function summarize(call: Promise<object>): Promise<string> {
  try {
    const result = await call;
    if ("found" in result) return result.found === true ? "found" : "not-found";
    return "outcome" in result ? String(result.outcome) : "done";
  } catch (thrown) {
    return thrown instanceof Error && "reason" in thrown ? String(thrown.reason) : "thrown";
  }
}

it("a subject spans the client ids of its tenant, and no other tenant", async () => {
  const sessions = [
    [acme, await acme.create({ subject: "42", clientId: "shop" })],
    [acme, await acme.create({ subject: "42", clientId: "forum" })],
    [globex, await globex.create({ subject: "42", clientId: "shop" })],
  ] as const;
  async function read(): Promise<unknown[]> {
    const results = await Promise.all(sessions.map(([sdk, { token }]) => sdk.validate(token)));
    return results.map((result) =>
      result.kind === "valid" ? result.session.attributes.get("role") : result.kind,
    );
  }

  expect((await acme.list("42")).sessions).toHaveLength(2);
  await acme.updateSubject("42", { set: { role: "admin" } });
  expect(await read()).toEqual(["admin", "admin", undefined]);
  await acme.revokeSubject("42");
  expect(await read()).toEqual(["invalid", "invalid", undefined]);
});

describe("an SDK client of another tenant", () => {
  it("cannot read, update, rotate or revoke a session, even with its id or token", async () => {
    const { session, token } = await acme.create({ subject: "alice" });
    const { sessionId } = session;

    expect(await summarize(globex.get(sessionId))).toBe("session-not-found");
    expect(await summarize(globex.update(sessionId, { set: { role: "admin" } }))).toBe(
      "session-not-found",
    );
    for (const trigger of ["periodic", "login", "reauthentication"] as const) {
      const raised = trigger === "reauthentication" ? { aal: 2 } : {};
      expect(await summarize(globex.rotate(token, { trigger, ...raised }))).toBe("not-found");
    }
    expect(await summarize(globex.revoke({ sessionId }))).toBe("not-found");
    expect(await summarize(globex.revoke({ token }))).toBe("not-found");

    expect(await acme.get(sessionId)).toMatchObject({ state: "active", version: 1 });
    expect((await acme.validate(token)).kind).toBe("valid");
  });

  it("cannot log one of its own users in to an anonymous session", async () => {
    const { token } = await acme.create({ anonymous: true });

    const stolen = globex.rotate(token, { trigger: "login", bindSubject: "mallory" });

    expect(await summarize(stolen)).toBe("not-found");
    expect((await acme.validate(token, { allowAnonymous: true })).kind).toBe("valid");
  });

  it("cannot obtain the result of the owning tenant's call by reusing its request id", async () => {
    const { session, token } = await acme.create({ subject: "bob" });
    const { sessionId } = session;
    const update = { set: { theme: "dark" }, requestId: "update" };
    const rotate = { trigger: "login", requestId: "rotate" } as const;
    await acme.update(sessionId, update);
    const rotated = await acme.rotate(token, rotate);
    await acme.revoke({ sessionId }, { requestId: "revoke" });

    expect(await summarize(globex.update(sessionId, update))).toBe("session-not-found");
    expect(await summarize(globex.rotate(token, rotate))).toBe("not-found");
    expect(await summarize(globex.revoke({ sessionId }, { requestId: "revoke" }))).toBe(
      "not-found",
    );

    expect(rotated.kind).toBe("rotated");
    expect(await summarize(acme.revoke({ sessionId }, { requestId: "revoke" }))).toBe("found");
  });
});

describe("the SDK's subject check, for pages on which users manage their own sessions", () => {
  it("prevents reading, updating or revoking another user's session", async () => {
    const { session, token } = await acme.create({ subject: "carol" });
    const { sessionId } = session;
    const mallory = { subject: "mallory" };

    expect(await summarize(acme.get(sessionId, mallory))).toBe("session-not-found");
    expect(await summarize(acme.update(sessionId, { set: { a: "b" }, ...mallory }))).toBe(
      "session-not-found",
    );
    expect(await summarize(acme.revoke({ sessionId }, mallory))).toBe("not-found");
    expect(await summarize(acme.revoke({ token }, mallory))).toBe("not-found");
    expect((await acme.validate(token)).kind).toBe("valid");

    expect(await summarize(acme.get(sessionId, { subject: "carol" }))).toBe("done");
    expect(await summarize(acme.revoke({ sessionId }, { subject: "carol" }))).toBe("found");
    expect(await acme.validate(token)).toMatchObject({ kind: "invalid", outcome: "revoked" });
  });

  it("rejects an undefined, null or empty subject instead of skipping the check", async () => {
    const { session, token } = await acme.create({ subject: "dave" });
    const { sessionId } = session;
    const missing = [{ subject: undefined }, { subject: null }, { subject: "" }] as never[];

    for (const missingSubject of missing) {
      await expect(acme.get(sessionId, missingSubject)).rejects.toThrow(/^Invalid subject: /);
      await expect(acme.update(sessionId, missingSubject)).rejects.toThrow(/^Invalid subject: /);
      await expect(acme.revoke({ sessionId }, missingSubject)).rejects.toThrow(
        /^Invalid subject: /,
      );
    }
    expect((await acme.validate(token)).kind).toBe("valid");
  });

  it("distinguishes an anonymous session from a logged-in user's session", async () => {
    const bound = (await acme.create({ subject: "erin" })).session.sessionId;
    const visitor = (await acme.create({ anonymous: true })).session.sessionId;

    expect(await summarize(acme.revoke({ sessionId: bound }, { anonymous: true }))).toBe(
      "not-found",
    );
    expect(await summarize(acme.get(visitor, { subject: "erin" }))).toBe("session-not-found");
    expect(await summarize(acme.revoke({ sessionId: visitor }, { anonymous: true }))).toBe("found");
  });
});

describe("creating a session without a subject", () => {
  it.each([{ anonymous: false }, { subject: undefined }, { subject: "" }, { subject: null }])(
    "throws InvalidArgumentError for the options %j",
    async (login) => {
      await expect(acme.create(login as never)).rejects.toMatchObject({
        name: "InvalidArgumentError",
        option: "subject",
      });
    },
  );

  it("succeeds with `anonymous: true`, which cannot be combined with a subject", async () => {
    const { session } = await acme.create({ anonymous: true });

    expect(session.subject).toBe("");
    await expect(acme.create({ anonymous: true, subject: "ada" })).rejects.toMatchObject({
      name: "InvalidArgumentError",
      option: "anonymous",
    });
  });
});
