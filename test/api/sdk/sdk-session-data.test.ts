// Tests how the SDK sends attributes, private attributes and provider logins to a real authority.

import type { ProviderLogin, Rotation, SessionClient } from "@coatcheck/client";
import { describe, expect, it } from "vitest";

import { onNode } from "../../adapters/web/frameworks/http.ts";
import { Browser, connect, startApplication } from "../../adapters/web/site.ts";
import { validationOutcome } from "../../kit/clients/sdk.ts";
import { deployment } from "../../kit/deployment/vitest.ts";

const CART = new Map([
  ["cart", "7"],
  ["__proto__", "text"],
]);
const SECRETS = new Map([["refresh_token", "canary"]]);
const TOO_LARGE = { note: "x".repeat(101) };
const provider: ProviderLogin = {
  issuer: "https://login.example",
  clientId: "shop",
  subject: "ada-there",
  sessionId: "sid-1",
  issuedAtMs: Math.floor(Date.now() / 1000) * 1000,
};

async function start(): Promise<{ sessions: SessionClient; browser: Browser }> {
  const limits = { maxAttributeBytes: 100, maxPrivateAttributeBytes: 100 };
  const authority = await deployment.startAuthority({
    drainReconnectMs: 100,
    policies: { default: limits, single: { maxSessionsPerSubject: 1 } },
  });
  const sessions = connect(authority.address);
  return { sessions, browser: new Browser([await startApplication(onNode, sessions, {})]) };
}

function rotated(rotation: Rotation): Extract<Rotation, { kind: "rotated" }> {
  return rotation.kind === "rotated" ? rotation : expect.fail(rotation.outcome);
}

describe("attributes in a Map", () => {
  it("are accepted by create, update and rotate, also from another session", async () => {
    const { sessions } = await start();
    const { attributes } = (await sessions.create({ attributes: CART })).session;
    const [second, third] = [await sessions.create(), await sessions.create()];

    const results = [
      await sessions.create({ attributes }),
      await sessions.update(second.session.sessionId, { set: attributes }),
      rotated(
        await sessions.rotate(third.token, { trigger: "login", bindSubject: "a", attributes }),
      ),
    ];

    for (const { session } of results) expect(new Map(session.attributes)).toEqual(CART);
  });

  it("are accepted by ensureAnySession, update and login in a handler", async () => {
    const { browser } = await start();
    await browser.post((coatcheck) => coatcheck.ensureAnySession({ attributes: CART }));
    await browser.post((coatcheck) => coatcheck.update({ set: new Map([["theme", "dark"]]) }));
    await browser.logIn({ attributes: new Map([["role", "buyer"]]) });
    const { attributes } = await browser.session();

    // A second login inherits nothing, so it has only what it passes.
    expect((await browser.logIn({ subject: "bob", attributes })).is).toBe("200 bob");

    expect(new Map((await browser.session()).attributes)).toEqual(
      new Map([...CART, ["theme", "dark"], ["role", "buyer"]]),
    );
  });
});

describe("a login with session data", () => {
  const data = { attributes: { role: "buyer" }, privateAttributes: SECRETS, provider };

  it.for(["an anonymous session", "no session"])("stores all of it after %s", async (before) => {
    const { sessions, browser } = await start();
    if (before !== "no session") {
      await browser.post((coatcheck) => coatcheck.ensureAnySession({ attributes: { state: "1" } }));
    }

    expect((await browser.logIn({ ...data, removeAttributes: ["state"] })).is).toBe("200 ada");

    const session = await browser.session();
    expect([...session.attributes]).toEqual([["role", "buyer"]]);
    expect(session.provider).toEqual(provider);
    expect(new Map(await sessions.getPrivate(session.sessionId))).toEqual(SECRETS);
  });

  it.for(["attributes", "privateAttributes"])("changes nothing if %s is too large", async (key) => {
    const { sessions, browser } = await start();
    await browser.post((coatcheck) => coatcheck.ensureAnySession({ attributes: CART }));
    const { token } = browser;
    const { sessionId, version } = await browser.session();
    let failure: unknown;

    const { cookies } = await browser.post(async (coatcheck) => {
      const login = coatcheck.login({ subject: "ada", ...data, [key]: TOO_LARGE });
      failure = await login.catch((error: unknown) => error);
    });

    expect(failure).toMatchObject({ reason: "invalid-field", applied: "no" });
    const outcome = await validationOutcome(sessions, token, { allowAnonymous: true });
    expect([cookies, browser.token, outcome]).toEqual([[], token, "valid"]);
    const stored = await sessions.get(sessionId);
    expect(stored).toMatchObject({ state: "active", subject: "", version });
    expect([new Map(stored.attributes), stored.provider]).toEqual([CART, undefined]);
    expect((await sessions.list("ada")).sessions).toEqual([]);
  });

  it.for(Object.entries({ ...data, removeAttributes: ["cart"] }))(
    "rejects %s without bindSubject, and keeps the token",
    async ([option, value]) => {
      const { sessions } = await start();
      const { token } = await sessions.create({ subject: "ada" });

      const rotation = sessions.rotate(token, { trigger: "login", [option]: value });

      await expect(rotation).rejects.toMatchObject({ name: "InvalidArgumentError", option });
      expect(await validationOutcome(sessions, token.reveal())).toBe("valid");
    },
  );
});

describe("private attributes", () => {
  it("are returned only by getPrivate, which applies filters and the owner condition", async () => {
    const { sessions } = await start();
    const privateAttributes = { refresh_token: "canary", id_token: "canary" };
    const { session, token } = await sessions.create({ subject: "ada", privateAttributes });
    const { sessionId } = session;

    expect(Object.fromEntries(await sessions.getPrivate(sessionId))).toEqual(privateAttributes);
    expect(new Map(await sessions.getPrivate(sessionId, { prefix: "refresh" }))).toEqual(SECRETS);
    await expect(sessions.getPrivate(sessionId, { subject: "bob" })).rejects.toMatchObject({
      reason: "session-not-found",
    });
    expect((await sessions.get(sessionId)).attributes.size).toBe(0);
    expect(await sessions.validate(token)).toMatchObject({ session: { attributes: { size: 0 } } });
  });

  it("are set and removed by update, apart from the attributes", async () => {
    const { sessions } = await start();
    const { sessionId } = (await sessions.create({ attributes: CART })).session;
    expect((await sessions.getPrivate(sessionId)).size).toBe(0);

    await sessions.update(sessionId, { setPrivate: { cart: "private" } });
    await sessions.update(sessionId, { setPrivate: SECRETS });
    const { session } = await sessions.update(sessionId, { removePrivate: ["cart"] });

    expect(new Map(await sessions.getPrivate(sessionId))).toEqual(SECRETS);
    expect(new Map(session.attributes)).toEqual(CART);
  });
});

describe("importSession", () => {
  const [first, second] = ["a".repeat(32), "b".repeat(32)];

  it("imports a session once, with its data, for exchange to return", async () => {
    const { sessions } = await start();
    const options = { subject: "ada", attributes: CART };

    expect(await sessions.importSession(first, options)).toBe("imported");
    expect(await sessions.importSession(first, options)).toBe("present");
    const exchange = await sessions.exchange(first);

    if (exchange.kind !== "exchanged") expect.fail(exchange.outcome);
    const { session, token } = exchange;
    expect(session.subject).toBe("ada");
    expect(new Map(session.attributes)).toEqual(CART);
    expect(await validationOutcome(sessions, token.reveal())).toBe("valid");
    await sessions.revoke({ token });
    expect(await sessions.importSession(first, options)).toBe("ended");
  });

  it.for(Object.entries({ provider, privateAttributes: SECRETS }))(
    "refuses %s",
    async ([option, value]) => {
      const { sessions } = await start();

      await expect(sessions.importSession(first, { [option]: value })).rejects.toThrow(
        `Unknown option "${option}"`,
      );
    },
  );

  it("imports neither an expired session nor one above the subject's limit", async () => {
    const { sessions } = await start();
    const single = { subject: "ada", policy: "single" };
    await sessions.create(single);

    expect(await sessions.importSession(first, { notAfterMs: Date.now() - 1000 })).toBe("expired");
    expect(await sessions.importSession(second, single)).toBe("over-limit");
    for (const id of [first, second]) {
      expect(await sessions.exchange(id)).toEqual({ kind: "invalid", outcome: "not-found" });
    }
  });
});
