import { createPublicKey, generateKeyPairSync, type KeyObject, randomUUID } from "node:crypto";
import { once } from "node:events";
import { type RequestListener, request as httpRequest } from "node:http";

import { coatcheck as forExpress } from "@coatcheck/client/express";
import { coatcheck as forFastify } from "@coatcheck/client/fastify";
import { coatcheck as forFetch } from "@coatcheck/client/fetch";
import {
  type LogoutHandler,
  backChannelLogout,
  type BackChannelLogoutOptions,
  providerLogin,
} from "@coatcheck/client/oidc";
import express from "express";
import Fastify from "fastify";
import { SignJWT, UnsecuredJWT } from "jose";
import { beforeEach, describe, expect, it } from "vitest";

import { deployment, suiteDeployment } from "../../kit/deployment/vitest.ts";
import { listen, OIDC_CLIENT, startProvider } from "./provider.ts";

type Claims = Record<string, unknown>;

const EVENT = "http://schemas.openid.net/event/backchannel-logout";
const FORM = "application/x-www-form-urlencoded";
const CSRF = { csrf: { secrets: ["a secret of at least thirty-two bytes"] } };
const OTHER_KEY = generateKeyPairSync("rsa", { modulusLength: 2_048 }).privateKey;

let idToken: Claims & { iat: number };
let token: string;
let logged: unknown[];

const suite = suiteDeployment();
const authority = await suite.startAuthority();
const sessions = suite.sdk(authority);
const provider = suite.use(
  await startProvider({ redirect_uris: ["https://shop.example.com/callback"] }),
);

beforeEach(async () => {
  const iat = Math.floor(Date.now() / 1_000) - 10;
  idToken = {
    iss: provider.issuer,
    aud: OIDC_CLIENT.id,
    sub: randomUUID(),
    sid: randomUUID(),
    iat,
  };
  token = await logIn(idToken);
  logged = [];
});

async function logIn(claims: Claims): Promise<string> {
  const created = await sessions.create({ subject: randomUUID(), provider: providerLogin(claims) });
  return created.token.reveal();
}

async function kindOf(presented = token): Promise<string> {
  return (await sessions.validate(presented)).kind;
}

function handler(
  options: Partial<BackChannelLogoutOptions> = {},
  client = sessions,
): LogoutHandler {
  const logger = {
    info: () => undefined,
    warn: (_: string, fields: unknown) => logged.push(fields),
  };
  return backChannelLogout(client, {
    issuer: provider.issuer,
    clientId: OIDC_CLIENT.id,
    logger,
    ...options,
  });
}

function logoutClaims(change: Claims = {}): Claims {
  return {
    ...idToken,
    exp: idToken.iat + 120,
    jti: randomUUID(),
    events: { [EVENT]: {} },
    ...change,
  };
}

async function sign(
  change: Claims = {},
  header: Claims = {},
  key: KeyObject | Buffer = provider.signingKey,
) {
  return await new SignJWT(logoutClaims(change))
    .setProtectedHeader({ alg: "RS256", kid: "test", typ: "logout+jwt", ...header })
    .sign(key);
}

function post(logoutToken: string, url = "http://127.0.0.1/"): Request {
  return new Request(url, {
    method: "POST",
    body: new URLSearchParams({ logout_token: logoutToken }),
  });
}

async function serve(listener: RequestListener): Promise<string> {
  return deployment.use(await listen(listener)).url;
}

function jwksOf(key: KeyObject, kid: string) {
  return { keys: [{ ...createPublicKey(key).export({ format: "jwk" }), kid }] };
}

describe("a valid logout token", () => {
  it.each([
    ["sid and sub", {}, {}],
    ["only sid", { sub: undefined }, {}],
    ["only sub", { sid: undefined }, {}],
    ["several audiences", { aud: ["other", OIDC_CLIENT.id] }, {}],
    ["the generic type", {}, { typ: "JWT" }],
    ["no type", {}, { typ: undefined }],
    [
      "Ory Hydra's claims",
      { exp: undefined, sub: undefined, aud: [OIDC_CLIENT.id] },
      { typ: "JWT" },
    ],
  ])("with %s ends the session", async (_, change, header) => {
    const response = await handler().fetch(post(await sign(change, header)));

    expect([response.status, response.headers.get("cache-control")]).toEqual([200, "no-store"]);
    expect(await kindOf()).toBe("invalid");
    expect(logged).toEqual([]);
  });

  it("ends no newer session when it is replayed, but refuses an older login", async () => {
    const [logout, logoutToken] = [handler(), await sign({ sid: undefined })];
    await logout.fetch(post(logoutToken));
    const newer = await logIn({ ...idToken, iat: idToken.iat + 1 });

    expect((await logout.fetch(post(logoutToken))).status).toBe(200);

    expect(await kindOf(newer)).toBe("valid");
    await expect(logIn(idToken)).rejects.toMatchObject({ reason: "provider-logged-out" });
  });
});

describe("the time of a logout token", () => {
  it.each([
    ["without exp may be four minutes ago", 240, { exp: undefined }],
    ["with exp may be ten minutes ago", 600, {}],
  ])("%s", async (_, ageS, change) => {
    const iat = idToken.iat - ageS;
    const older = await logIn({ ...idToken, iat });

    await handler().fetch(post(await sign({ ...change, iat })));

    expect(await kindOf(older)).toBe("invalid");
  });

  // Zitadel sends sid and sub, and backdates iat by a second.
  it.each<[string, number, boolean, Claims, Claims]>([
    ["sid and sub", 1, true, {}, {}],
    ["sid and sub", 2, true, {}, {}],
    ["sid and sub", 3, false, {}, {}],
    ["sid", 2, true, { sub: undefined }, {}],
    ["sub", 1, false, { sid: undefined }, {}],
    ["sub, for a login without sid", 1, false, { sid: undefined }, { sid: undefined }],
    ["sid and sub, for a login without sid", 0, true, {}, { sid: undefined }],
    ["sid and sub, for a login without sid", 1, false, {}, { sid: undefined }],
    ["sid and sub, for a login with another sid", 0, false, {}, { sid: "another" }],
  ])("with %s covers a login %i s later: %s", async (...row) => {
    const [, laterS, isCovered, change, ofLogin] = row;
    const claims = { ...idToken, ...ofLogin, iat: idToken.iat + laterS };
    const [logout, logoutToken, before] = [handler(), await sign(change), await logIn(claims)];

    expect((await logout.fetch(post(logoutToken))).status).toBe(200);
    const inProgress = await logIn(claims).catch((error: unknown) => error as { reason: string });
    expect((await logout.fetch(post(logoutToken))).status).toBe(200);

    expect([
      await kindOf(before),
      typeof inProgress === "string" ? await kindOf(inProgress) : inProgress.reason,
    ]).toEqual(isCovered ? ["invalid", "provider-logged-out"] : ["valid", "valid"]);
  });
});

describe("an invalid logout token", () => {
  it.each<[string, () => Promise<string> | string, RegExp]>([
    ["another key's signature", () => sign({}, {}, OTHER_KEY), /not signed with/],
    ["an unknown key id", () => sign({}, { kid: "other" }, OTHER_KEY), /not signed with/],
    ["alg none", () => new UnsecuredJWT(logoutClaims()).encode(), /not signed with/],
    [
      "an HMAC",
      () => sign({}, { alg: "HS256" }, Buffer.from(OIDC_CLIENT.secret)),
      /not signed with/,
    ],
    ["no JWT structure", () => "<b>garbage</b>", /not a signed JWT/],
    ["another issuer", () => sign({ iss: "https://other.example.com" }), /iss claim/],
    ["another audience", () => sign({ aud: "blog" }), /aud claim/],
    ["no iat", () => sign({ iat: undefined }), /iat claim is missing/],
    ["a future iat", () => sign({ iat: idToken.iat + 3_600 }), /iat claim/],
    ["no exp and an old iat", () => sign({ exp: undefined, iat: idToken.iat - 291 }), /five min/],
    ["no exp and a future iat", () => sign({ exp: undefined, iat: idToken.iat + 3_600 }), /iat/],
    ["an exp that is no number", () => sign({ exp: null }), /exp claim/],
    ["a past exp", () => sign({ exp: idToken.iat - 3_600 }), /expired/],
    ["no jti", () => sign({ jti: undefined }), /jti claim is missing/],
    ["the claims of an ID token", () => sign({ events: undefined }, { typ: "JWT" }), /events/],
    ["another event", () => sign({ events: { other: {} } }), /events claim/],
    ["an event that is no object", () => sign({ events: { [EVENT]: [] } }), /events claim/],
    ["a nonce", () => sign({ nonce: "" }), /nonce/],
    ["neither sub nor sid", () => sign({ sub: undefined, sid: undefined }), /neither/],
    ["an empty sid", () => sign({ sid: "" }), /sid claim/],
    ["an oversized sid", () => sign({ sid: "s".repeat(257) }), /does not accept/],
    ["the type of an access token", () => sign({}, { typ: "at+jwt" }), /typ header/],
  ])("with %s gets 400 and ends no session", async (_, build, cause) => {
    const response = await handler().fetch(post(await build()));

    expect([response.status, response.headers.get("cache-control")]).toEqual([400, "no-store"]);
    const description: unknown = expect.stringMatching(cause);
    expect(await response.json()).toEqual({
      error: "invalid_request",
      error_description: description,
    });
    expect(logged).toEqual([{ kind: "invalid", cause: description }]);
    expect(await kindOf()).toBe("valid");
  });
});

describe("the provider's keys", () => {
  it("can be given as a key set", async () => {
    const logout = handler({ jwks: jwksOf(OTHER_KEY, "test") });

    expect((await logout.fetch(post(await sign()))).status).toBe(400);
    expect((await logout.fetch(post(await sign({}, {}, OTHER_KEY)))).status).toBe(200);
  });

  it("are fetched again for a new key, once for concurrent requests", async () => {
    let fetches = 0;
    const jwksUrl = await serve((_, response) => {
      fetches += 1;
      response.end(JSON.stringify(jwksOf(OTHER_KEY, `key-${fetches}`)));
    });
    const logout = handler({ jwksUrl });
    const statuses = [];

    for (const kid of ["key-1", "key-1", "key-2"]) {
      const signed = await sign({}, { kid }, OTHER_KEY);
      const responses = await Promise.all([1, 2, 3].map(() => logout.fetch(post(signed))));
      statuses.push(...responses.map(({ status }) => status));
    }

    expect(new Set(statuses)).toEqual(new Set([200]));
    expect(fetches).toBe(2);
  });

  it.each<[string, RequestListener]>([
    ["HTTP status 500", (_, response) => response.writeHead(500).end()],
    ["not JSON", (_, response) => response.end("<html>")],
    ["not the configured issuer", (_, response) => response.end('{"issuer":"other"}')],
    ["exceeds 1 MiB", (_, response) => response.end(Buffer.alloc(2 ** 21, " "))],
    ["cannot fetch", (request) => request.destroy()],
  ])("cause a 503 if discovery fails: %s", async (cause, listener) => {
    const issuer = await serve(listener);

    const response = await handler({ issuer }).fetch(post(await sign({ iss: issuer })));

    expect(response.status).toBe(503);
    expect(await response.text()).toContain(cause);
  });
});

describe("the logout handler", () => {
  it("responds with 503 while the authority is unreachable", async () => {
    const stopped = await deployment.startAuthority();
    const client = deployment.sdk(stopped);
    await stopped.close();

    const response = await handler({}, client).fetch(post(await sign()));

    expect([response.status, response.headers.get("cache-control")]).toEqual([503, "no-store"]);
    expect(logged).toMatchObject([{ kind: "unavailable" }]);
  });

  it("reports a refusal without a logger, and quotes nothing from the token", async () => {
    const logout = backChannelLogout(sessions, {
      issuer: provider.issuer,
      clientId: OIDC_CLIENT.id,
    });
    const warning = new Promise((resolve) => process.once("warning", resolve));

    await logout.fetch(post(await sign({ iss: "forged\n\u001b[2J" })));

    expect(String(await warning)).toBe(
      "Warning: Coatcheck: could not apply an OpenID Connect back-channel logout: " +
        "the iss claim is not acceptable",
    );
  });

  it("survives a sender that disconnects in the middle of its body", async () => {
    const logout = handler();
    const url = await serve((request, response) => {
      logout(request, response);
      if (request.url === "/aborted") aborted.destroy();
    });
    const aborted = httpRequest(`${url}/aborted`, { method: "POST" });
    aborted.write("logout_token=");
    await once(aborted, "error");

    expect((await fetch(post(await sign(), url))).status).toBe(200);
  });

  it.each<[string, object]>([
    ["issuer", { issuer: undefined }],
    ["issuer", { issuer: "http://id.example.com" }],
    ["clientId", { clientId: "" }],
    ["jwksUrl", { jwksUrl: "http://id.example.com/keys" }],
    ["jwks", { jwks: {} }],
    ["audience", { audience: OIDC_CLIENT.id }],
  ])("rejects a wrong %s at start-up", (option, options) => {
    expect(() => handler(options)).toThrow(expect.objectContaining({ option }));
  });
});

type Send = (request: Request) => Promise<Response>;

async function overHttp(listener: RequestListener): Promise<Send> {
  const url = await serve(listener);
  return async (request) =>
    await fetch(url, { method: "POST", headers: request.headers, body: await request.text() });
}

function inExpress(...parsers: express.RequestHandler[]): Promise<Send> {
  return overHttp(
    express()
      .use(...parsers, forExpress(sessions, CSRF))
      .post("/", handler()),
  );
}

async function inFastify(): Promise<Send> {
  const [app, logout] = [Fastify(), handler()];
  await app.register(forFastify(sessions, CSRF));
  app.addContentTypeParser(FORM, { parseAs: "string" }, (_request, body, done) => {
    done(null, body);
  });
  app.post("/", (request) => logout.form(request.body));
  await app.ready();
  return await overHttp((request, response) => {
    app.routing(request, response);
  });
}

describe.each<[string, () => Promise<Send> | Send]>([
  ["node:http", () => overHttp(handler())],
  ["Express", () => inExpress()],
  ["Express with a JSON parser", () => inExpress(express.json())],
  ["Express with a form parser", () => inExpress(express.urlencoded())],
  ["Express with a raw parser", () => inExpress(express.raw({ type: FORM }))],
  ["Fastify", inFastify],
  ["the Fetch API", () => forFetch(sessions, CSRF).wrap(handler().fetch)],
])("the logout handler in %s", (_, mount) => {
  it("refuses a missing, repeated or oversized token, and applies a valid one", async () => {
    const send = await mount();
    const field = `logout_token=${await sign()}`;

    for (const body of ["", `${field}&${field}`, `logout_token=${"a".repeat(70_000)}`]) {
      const init = { method: "POST", headers: { "content-type": FORM }, body };
      const refused = await send(new Request("http://127.0.0.1/", init));
      expect([refused.status, await refused.text()]).toEqual([
        400,
        expect.stringContaining("one logout_token"),
      ]);
    }
    expect(await kindOf()).toBe("valid");
    const response = await send(post(await sign()));

    expect([response.status, response.headers.get("cache-control")]).toEqual([200, "no-store"]);
    expect(await kindOf()).toBe("invalid");
  });
});

describe("providerLogin", () => {
  const claims = { iss: "https://id.example.com", aud: "shop", sub: "ada", iat: 1_700_000_000 };

  it("takes the client id from azp only if there are several audiences", () => {
    expect(providerLogin({ ...claims, aud: ["shop"], azp: "app", sid: "s" })).toEqual({
      issuer: claims.iss,
      clientId: "shop",
      subject: "ada",
      sessionId: "s",
      issuedAtMs: 1_700_000_000_000,
    });
    expect(providerLogin({ ...claims, aud: ["api", "shop"], azp: "shop" }).clientId).toBe("shop");
  });

  it.each([
    ["claims", undefined],
    ["claims.azp", { ...claims, aud: ["api", "shop"] }],
    ["claims.sub", { ...claims, sub: undefined }],
    ["claims.iat", { ...claims, iat: "now" }],
  ])("names %s if it is unusable", (option, given) => {
    expect(() => providerLogin(given)).toThrow(expect.objectContaining({ option }));
  });
});
