// Runs the code and the configuration of docs/sdk/oidc*.md against oidc-provider.

import { readFileSync } from "node:fs";
import { createRequire } from "node:module";

import * as client from "@coatcheck/client";
import * as forExpress from "@coatcheck/client/express";
import * as forExpressSession from "@coatcheck/client/express-session";
import * as oidc from "@coatcheck/client/oidc";
import express from "express";
import type { Configuration } from "oidc-provider";
import * as openid from "openid-client";
import * as strategy from "openid-client/passport";
import passport from "passport";
import { describe, expect, it, vi } from "vitest";

import { hashOfKey, newServiceKey } from "../../kit/deployment/callers.ts";
import { deployment } from "../../kit/deployment/vitest.ts";
import { ROOT } from "../../kit/process/child.ts";
import { eventually } from "../../kit/time/eventually.ts";
import { runModule } from "../web/manual.ts";
import { Browser, discover, listen, OIDC_CLIENT, startProvider } from "./provider.ts";

const PAGES = ["oidc", "oidc-refresh"]
  .map((name) => readFileSync(`${ROOT}docs/sdk/${name}.md`, "utf8"))
  .join("\n");

function block(start: string): string {
  const code = PAGES.split(/^```\w*\n/m).find((text) => text.startsWith(start));
  if (code === undefined) throw new Error(`The pages have no block that starts with ${start}`);
  return code;
}

function replace(code: string, pattern: RegExp, replacement: string): string {
  expect(code).toMatch(pattern);
  return code.replace(pattern, replacement);
}

const EXPRESS = block("// login.ts");
const PASSPORT = block("// passport.js");
const WHOLE_USER = replace(
  PASSPORT,
  /^passport\.serializeUser.*\npassport\.deserializeUser.*$/m,
  `passport.serializeUser((user, done) => done(null, user));
   passport.deserializeUser((user, done) => done(null, user));`,
);
/** Against the page's advice, `login` returns the first tokens again at every login. */
const TOKENS_IN_USER = replace(
  replace(WHOLE_USER, /await users\.findOrCreate\(claims\.sub\)/, "{ ...$&, ...req.res.locals }"),
  /=> req\.res\.locals\.login/,
  "=> req.user.login",
);

function userTable() {
  const rows = new Map<string, { id: string }>();
  return {
    find: (id: string) => Promise.resolve(rows.get(id)),
    findOrCreate: (id: string) => Promise.resolve(rows.set(id, { id }).get(id)),
    save: (user: { id: string }) => Promise.resolve(rows.set(user.id, user)),
  };
}

/** Like Keycloak, the provider issues a refresh token for the scope `openid`. */
const ONLINE: Configuration = { issueRefreshToken: () => true };

/** Starts the page's application with this login code, and logs a browser in. */
async function start(login: string, rules = ONLINE) {
  const serviceKey = newServiceKey();
  const authority = await deployment.startAuthority({
    configuration: block("policies:").replace("sha256:<64 hex digits>", hashOfKey(serviceKey)),
  });
  const sessions = deployment.sdk(authority, { serviceKey });
  const app = express();
  const { url } = deployment.use(await listen(app));
  const registration = {
    redirect_uris: [`${url}/callback`],
    backchannel_logout_uri: `${url}/logout/backchannel`,
    backchannel_logout_session_required: true,
  };
  const provider = deployment.use(await startProvider(registration, rules));
  const refreshTokenGrant = vi.fn(openid.refreshTokenGrant);
  const modules: Record<string, unknown> = {
    "@coatcheck/client": client,
    "@coatcheck/client/express": forExpress,
    "@coatcheck/client/express-session": forExpressSession,
    "@coatcheck/client/oidc": oidc,
    "openid-client": { ...openid, refreshTokenGrant, discovery: () => discover(provider.issuer) },
    "openid-client/passport": strategy,
    passport: new passport.Passport(),
  };
  const load = createRequire(import.meta.url);
  function require(name: string): unknown {
    return modules[name] ?? load(name);
  }
  if (login.startsWith("// login.ts")) app.use(forExpress.coatcheck(sessions));
  for (const source of [login, block("// refresh.ts"), block("// logout.ts")]) {
    const code = source
      .replaceAll("https://id.example.com", provider.issuer)
      .replaceAll("https://shop.example.com", url)
      // The provider's user info stands in for an API, because it checks the access token.
      .replaceAll("https://api.example.com/orders", `${provider.issuer}/me`);
    expect(code).not.toContain("example.com");
    await runModule(code, {
      app,
      sessions,
      require,
      secret: OIDC_CLIENT.secret,
      users: userTable(),
    });
  }
  app.get("/", (req, res) => res.json(req.user ?? {}));
  const browser = new Browser();
  const logIn = browser.logIn.bind(browser, `${url}/login`, "ada");
  expect(await logIn()).toMatchObject({ status: 200, url: `${url}/` });

  async function live(): Promise<readonly client.Session[]> {
    return (await sessions.list("ada")).sessions;
  }
  async function current(): Promise<client.Session> {
    return (await live())[0] ?? expect.fail("The user has no session");
  }
  async function secrets(): Promise<Record<string, string>> {
    return Object.fromEntries(await sessions.getPrivate((await current()).sessionId));
  }
  return {
    ...{ provider, sessions, browser, refreshTokenGrant, logIn, live, current, secrets },
    orders: () => browser.visit(`${url}/orders`),
    editProfile: () => browser.visit(`${url}/profile`, { name: "Ada" }),
    expire: async () =>
      await sessions.update((await current()).sessionId, { setPrivate: { expires_at: "0" } }),
  };
}

const ORDERS = { status: 200, text: '{"sub":"ada"}' };
const ROTATION = { ...ONLINE, rotateRefreshToken: true };

describe.for([
  ["the Express adapter", EXPRESS],
  ["Passport", PASSPORT],
] as const)("with %s", ([, login]) => {
  it("uses the first access token, refreshes it, and ends at the provider's logout", async () => {
    const { orders, expire, secrets, refreshTokenGrant, browser, provider } = await start(login);
    const first = await secrets();
    expect(await orders()).toMatchObject(ORDERS);
    expect(refreshTokenGrant).not.toHaveBeenCalled();

    await expire();

    expect(await Promise.all([orders(), orders()])).toMatchObject([ORDERS, ORDERS]);
    expect(refreshTokenGrant).toHaveBeenCalledOnce();
    expect((await secrets())["access_token"]).not.toBe(first["access_token"]);
    await browser.logOutAt(provider);
    expect((await orders()).status).toBe(401);
  });

  it("requests no offline access, with which Keycloak would send no logout", async () => {
    const { secrets, provider } = await start(login);

    const token = await provider.oidc.AccessToken.find((await secrets())["access_token"] ?? "");

    expect(token?.scope).toBe("openid");
  });

  it("refreshes under oidc-provider's default rules with the table's parameters", async () => {
    const [, parameters = ""] = /^\| oidc-provider +\| `(.+?)`/m.exec(PAGES) ?? [];
    const offline =
      login === EXPRESS
        ? replace(login, /scope: "openid"/, parameters)
        : replace(login, /authenticate\("oidc"(?=\))/, `$&, { ${parameters} }`);
    const { orders, expire, browser, provider } = await start(offline, {});

    await expire();

    expect(await orders()).toMatchObject(ORDERS);
    await browser.logOutAt(provider);
    expect((await orders()).status).toBe(401);
  });

  it("responds with 503 if the provider fails, and ends the session of a revoked grant", async () => {
    const { orders, expire, secrets, live, provider } = await start(login);
    const { oidc: server } = provider;
    await expire();
    vi.spyOn(server.RefreshToken, "find").mockRejectedValueOnce(new Error("The database is down"));
    expect((await orders()).status).toBe(503);

    const token = await server.RefreshToken.find((await secrets())["refresh_token"] ?? "");
    await (await server.Grant.find(token?.grantId ?? ""))?.destroy();

    expect(await Promise.all([orders(), orders()])).toMatchObject(Array(2).fill({ status: 401 }));
    expect(await live()).toEqual([]);
  });

  it("ends the session with its access token if there is no refresh token", async () => {
    const { orders, expire, secrets, live } = await start(login, {
      issueRefreshToken: () => false,
    });
    expect(await secrets()).not.toHaveProperty("refresh_token");
    expect(await orders()).toMatchObject(ORDERS);

    await expire();

    expect((await orders()).status).toBe(401);
    expect(await live()).toEqual([]);
  });
});

describe("a profile edit", () => {
  it.for([
    ["the id", "no rotation", PASSPORT, ONLINE],
    ["the id", "rotation", PASSPORT, ROTATION],
    ["the whole user", "rotation", WHOLE_USER, ROTATION],
    ["the user with its tokens", "rotation", TOKENS_IN_USER, ROTATION],
  ] as const)("keeps the login if Passport stores %s, under %s", async ([, , login, rules]) => {
    const site = await start(login, rules);
    const { orders, expire, secrets, current } = site;
    await expire();
    expect(await orders()).toMatchObject(ORDERS);
    const [before, tokens] = [await current(), await secrets()];

    expect((await site.editProfile()).text).toContain('"name":"Ada"');

    const { sessionId, authenticatedAtMs } = before;
    expect(await current()).toMatchObject({ replacesSessionId: sessionId, authenticatedAtMs });
    expect(await secrets()).toEqual(tokens);
    await expire();
    expect(await orders()).toMatchObject(ORDERS);
    await site.browser.logOutAt(site.provider);
    expect(await site.live()).toEqual([]);
  });
});

describe("a refresh in flight", () => {
  /** Starts a request whose refresh token is spent, and whose new tokens arrive at `respond`. */
  async function refreshing() {
    const site = await start(PASSPORT, ROTATION);
    await site.expire();
    let respond: (() => void) | undefined;
    site.refreshTokenGrant.mockImplementationOnce(async (...call) => {
      const tokens = await openid.refreshTokenGrant(...call);
      await new Promise<void>((resolve) => (respond = resolve));
      return tokens;
    });
    const response = site.orders();
    await eventually(() => respond !== undefined);
    return { ...site, response, respond: () => respond?.() };
  }

  it.for([1, 3])("stores its tokens after %i profile edits", async (edits) => {
    const { editProfile, orders, expire, respond, response, refreshTokenGrant } =
      await refreshing();

    for (let edit = 0; edit < edits; edit += 1) await editProfile();
    const waiting = orders();
    respond();

    expect(await Promise.all([response, waiting])).toMatchObject([ORDERS, ORDERS]);
    expect(refreshTokenGrant).toHaveBeenCalledOnce();
    await expire();
    expect(await orders()).toMatchObject(ORDERS);
  });

  it("renews its lease in the new session", async () => {
    const { editProfile, current, respond, response } = await refreshing();

    await editProfile();

    await eventually(async () => (await current()).version > 1);
    respond();
    expect(await response).toMatchObject(ORDERS);
  });

  it("does not overwrite the tokens of a new login", async () => {
    const { logIn, secrets, respond, response } = await refreshing();
    await logIn();
    const { access_token, refresh_token, expires_at } = await secrets();

    respond();

    expect(await response).toMatchObject(ORDERS);
    expect(await secrets()).toMatchObject({ access_token, refresh_token, expires_at });
  });

  it("refreshes the tokens of a new login if those are due", async () => {
    const { logIn, expire, secrets, respond, response, refreshTokenGrant } = await refreshing();
    await logIn();
    await expire();
    const { refresh_token } = await secrets();

    respond();

    expect(await response).toMatchObject(ORDERS);
    expect(refreshTokenGrant).toHaveBeenLastCalledWith(expect.anything(), refresh_token);
  });
});
