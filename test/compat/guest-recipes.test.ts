// In 0.6.0, a request's `session` held guests too. Its unchanged recipes must work or fail loudly,
// and never leak or overwrite a guest's data. The guests here exist before the application starts,
// like those from before an upgrade or from another service.

import { execFileSync } from "node:child_process";
import { readFileSync } from "node:fs";
import { createServer, type Server } from "node:http";
import { createRequire } from "node:module";

import * as forExpress from "@coatcheck/client/express";
import * as forFastify from "@coatcheck/client/fastify";
import * as forNode from "@coatcheck/client/http";
import * as oidc from "@coatcheck/client/oidc";
import express, { type RequestHandler } from "express";
import { fastify } from "fastify";
import * as openid from "openid-client";
import { describe, expect, it, onTestFinished } from "vitest";

import { recipeIn, runModule } from "../adapters/web/manual.ts";
import { deployment } from "../kit/deployment/vitest.ts";
import { listenDuringTest } from "../kit/network/listen.ts";
import { ROOT } from "../kit/process/child.ts";

type Manual = (page: string) => string;
type Resolver = (coatcheck: forNode.RequestSession) => Promise<string | undefined>;

const oldManual: Manual = (page) =>
  execFileSync("git", ["show", `16052325:docs/sdk/${page}`], { cwd: ROOT, encoding: "utf8" });
const currentManual: Manual = (page) => readFileSync(`${ROOT}docs/sdk/${page}`, "utf8");

const PROVIDER = {
  issuer: "https://id.example",
  authorization_endpoint: "https://id.example/auth",
};
const MODULES: Readonly<Record<string, unknown>> = {
  "@coatcheck/client/fastify": forFastify,
  "@coatcheck/client/http": forNode,
  "@coatcheck/client/oidc": oidc,
  "openid-client": { ...openid, discovery: () => new openid.Configuration(PROVIDER, "shop") },
};
const load = createRequire(import.meta.url);

async function run<Exports>(markdown: string, file: string, variables: object): Promise<Exports> {
  function require(name: string): unknown {
    return MODULES[name] ?? load(name);
  }
  return (await runModule(recipeIn(markdown, file), { ...variables, require })) as Exports;
}

async function start() {
  const sessions = deployment.sdk((await deployment.startAuthority()).address);
  async function guestWith(attributes: Record<string, string>) {
    const { token, session } = await sessions.create({ anonymous: true, attributes });
    return {
      headers: { cookie: `__Host-session=${token.reveal()}` },
      stored: async () => Object.fromEntries((await sessions.get(session.sessionId)).attributes),
    };
  }
  return { sessions, guestWith };
}

async function originOf(server: Server): Promise<string> {
  return `http://127.0.0.1:${await listenDuringTest(server)}`;
}

describe("the GraphQL recipe with its cache and public operations", () => {
  const byRule: Resolver = async (coatcheck) =>
    (await coatcheck.require({ allowAnonymous: true })).attributes.get("cart");
  const byEnsure: Resolver = async (coatcheck) => {
    const old = coatcheck as unknown as { ensure: forNode.RequestSession["ensureAnySession"] };
    return (await old.ensure()).attributes.get("cart");
  };
  const byNewName: Resolver = async (coatcheck) =>
    (await coatcheck.ensureAnySession()).attributes.get("cart");

  /** Returns what two guests get for their carts: the cart, or the resolver's error. */
  async function cartsOf(manual: Manual, resolver: Resolver, rule: string): Promise<unknown[]> {
    const { sessions, guestWith } = await start();
    const page = manual("graphql.md").replace("check(req, res, {})", `check(req, res${rule})`);
    const { createSchema } = load("graphql-yoga") as { createSchema: (given: object) => unknown };
    function cart(_root: unknown, _args: unknown, context: { coatcheck: forNode.RequestSession }) {
      return resolver(context.coatcheck);
    }
    const resolvers = { Query: { cart } };
    const schema = createSchema({ typeDefs: "type Query { cart: String }", resolvers });
    const { plugins } = await run<{ plugins: unknown[] }>(page, "cache.ts", {});
    const errors: unknown[] = [];
    const console = { error: (error: Error) => errors.push(error.message) };
    const variables = { sessions, schema, plugins, console };
    const origin = await originOf(
      (await run<{ server: Server }>(page, "graphql.ts", variables)).server,
    );

    const carts = [];
    for (const item of ["hat", "coat"]) {
      const { headers } = await guestWith({ cart: item });
      const response = await fetch(`${origin}/graphql?query={cart}`, { headers });
      const { data } = (await response.json()) as { data: { cart: string | null } };
      carts.push(data.cart ?? errors.pop());
    }
    return carts;
  }

  it.for([
    ["ensure", byEnsure, "ensure is not a function"],
    ["a resolver's rule", byRule, "Read coatcheck.anySession instead"],
  ] as const)("of 0.6.0 fails if it gets guests from %s", async ([, resolver, message]) => {
    const failure: unknown = expect.stringContaining(message);

    expect(await cartsOf(oldManual, resolver, "")).toEqual([failure, failure]);
  });

  it("of 0.6.0 keeps guests apart behind a rule with allowAnonymous", async () => {
    expect(await cartsOf(oldManual, byRule, ", { allowAnonymous: true }")).toEqual(["hat", "coat"]);
  });

  it.for([byNewName, byRule])("of today keeps guests apart: %#", async (resolver) => {
    expect(await cartsOf(currentManual, resolver, "")).toEqual(["hat", "coat"]);
  });
});

describe("the Fastify recipe", () => {
  async function serve(manual: Manual) {
    const { sessions, guestWith } = await start();
    const app = fastify();
    onTestFinished(() => app.close());
    await run(manual("fastify.md"), "handlers.ts", { app, sessions });
    return { app, ...(await guestWith({ cart: '["hat"]' })) };
  }

  it("of 0.6.0 fails to change a guest's cart, which a login then brings back", async () => {
    const { app, headers } = await serve(oldManual);

    const failed = await app.inject({ method: "POST", url: "/cart", headers });
    const login = await app.inject({ method: "POST", url: "/login", headers });
    const cookies = Object.fromEntries(login.cookies.map(({ name, value }) => [name, value]));

    expect([failed.statusCode, failed.cookies]).toEqual([500, []]);
    expect(failed.body).toContain("ensure is not a function");
    expect((await app.inject({ url: "/cart", cookies })).body).toBe('["hat"]');
  });

  it("of today reads and changes a guest's cart", async () => {
    const { app, headers, stored } = await serve(currentManual);

    expect((await app.inject({ url: "/cart", headers })).body).toBe('["hat"]');
    await app.inject({ method: "POST", url: "/cart", headers });
    expect(await stored()).toEqual({ cart: '["tea"]' });
  });
});

describe("the OpenID Connect recipe", () => {
  /** Returns the response to the provider's refusal of a pending login, and to a new login. */
  async function resume(manual: Manual) {
    const { sessions, guestWith } = await start();
    const app = express().set("env", "test").use(forExpress.coatcheck(sessions));
    await run(manual("oidc.md"), "login.ts", { app, secret: "" });
    const origin = await originOf(createServer(app));
    const { headers, stored } = await guestWith({ verifier: "pending" });
    const init = { headers, redirect: "manual" } as const;
    const callback = await fetch(`${origin}/callback?error=access_denied`, init);
    return { callback, login: await fetch(`${origin}/login`, init), stored: await stored() };
  }

  it("of 0.6.0 sends a pending login to a route that fails, and changes nothing", async () => {
    const { callback, login, stored } = await resume(oldManual);

    expect([callback.headers.get("location"), login.status]).toEqual(["/login", 500]);
    expect(await login.text()).toContain("ensure is not a function");
    expect(stored).toEqual({ verifier: "pending" });
  });

  it("of today finds a pending login, and starts a new one", async () => {
    const { callback, login, stored } = await resume(currentManual);

    expect([callback.status, login.status]).toEqual([401, 302]);
    expect(stored["verifier"]).toMatch(/^[\w-]{43}$/);
  });
});

describe("an Express application of 0.6.0 whose middleware loads the cart from session", () => {
  const pass: RequestHandler = (_request, _response, next) => {
    next();
  };

  it.for([false, true])("fails instead of overwriting it, with a guard: %s", async (isGuarded) => {
    const { sessions, guestWith } = await start();
    const auth = forExpress.coatcheck(sessions);
    const app = express().set("env", "test").use(auth);
    app.use((request, response, next) => {
      response.locals["cart"] = request.coatcheck.session?.attributes.get("cart") ?? "";
      next();
    });
    const guard = isGuarded ? auth.require({ allowAnonymous: true }) : pass;
    app.post("/cart", guard, async (request, response) => {
      await request.coatcheck.update({ set: { cart: `${String(response.locals["cart"])} tea` } });
      response.end();
    });
    const origin = await originOf(createServer(app));
    const { headers, stored } = await guestWith({ cart: "hat" });

    const response = await fetch(`${origin}/cart`, { method: "POST", headers });

    expect([response.status, await stored()]).toEqual([500, { cart: "hat" }]);
    expect(await response.text()).toContain("Read coatcheck.anySession instead");
  });
});
