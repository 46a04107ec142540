// Applications copy `req.session` across `regenerate`, usually together with its `cookie`.

/* oxlint-disable typescript/no-misused-spread, typescript/unbound-method, typescript/no-deprecated, typescript/no-unsafe-class-instance-assignment -- These habits are the subject */

import { promisify } from "node:util";

import type { Request } from "express";
import expressSession from "express-session";
import _ from "lodash";
import { describe, expect, it } from "vitest";

import { type Routes, startApplication } from "./application.ts";
import { call, changing, openShop } from "./shop.ts";
import { Visitor } from "./visitor.ts";

type Values = Request["session"];

const HOUR_MS = 3_600_000;

/** Each login has another user, because the authority limits the logins of one. */
let userId = 1;

function viaJson<Value>(value: Value): Value {
  return JSON.parse(JSON.stringify(value)) as Value;
}

const COPIES: Record<string, (session: Values) => object> = {
  JSON: viaJson,
  spread: (session) => ({ ...session }),
  structuredClone: (session) => structuredClone(session),
  "structuredClone of a spread": (session) => structuredClone({ ...session }),
  clone: _.clone,
  cloneDeep: _.cloneDeep,
  "JSON of cloneDeep": (session) => viaJson(_.cloneDeep(session)),
  merge: (session) => _.merge({}, session),
};

const RESTORES: Record<string, (session: Values, copy: object) => unknown> = {
  assign: Object.assign,
  "lodash's assign": _.assign,
  merge: _.merge,
  defaults: _.defaults,
  defaultsDeep: _.defaultsDeep,
};

/** Each changes the new session's cookie, given the previous session. */
const COOKIE_CHANGES: Record<string, (session: Values, previous: Values) => unknown> = {
  spread: (session, { cookie }) => (session.cookie = { ...cookie }),
  literal: (session) => Object.assign(session, { cookie: { originalMaxAge: 5 * HOUR_MS } }),
  empty: (session) => Object.assign(session, { cookie: {} }),
  maxAge: (session, { cookie }) => (session.cookie.maxAge = cookie.maxAge),
  expires: (session, { cookie }) => (session.cookie.expires = cookie.expires),
  "maxAge of a clone": (session, { cookie }) =>
    (session.cookie.maxAge = _.cloneDeep(cookie).maxAge),
  "changed clone": (session, { cookie }) => {
    session.cookie = _.cloneDeep(cookie);
    session.cookie.maxAge = 5 * HOUR_MS;
  },
  "id of a clone": (session, previous) => (session.theme = typeof _.cloneDeep(previous).id),
};

/** The changes that make express-session throw. */
const TOLERATED: typeof COOKIE_CHANGES = {
  delete: (session) => Reflect.deleteProperty(session, "cookie"),
  null: (session) => Object.assign(session, { cookie: null }),
  "expires as JSON": (session, { cookie }) => (session.cookie.expires = viaJson(cookie).expires),
  "merge of JSON": (session, previous) => _.merge(session, viaJson(previous)),
};

function logIn(request: Request, keepSessionInfo: boolean): Promise<void> {
  return promisify((done: (error?: Error) => void) => {
    request.login({ id: userId }, { session: true, keepSessionInfo }, done);
  })();
}

const routes: Routes = (app) => {
  app.get(
    "/remember",
    changing(({ session }) => {
      session.cart = ["coat"];
      session.cookie.maxAge = 3 * HOUR_MS;
    }),
  );
  app.get(
    "/copy/:copy/:restore",
    changing(async (request) => {
      const { copy = "", restore = "" } = request.params as Record<string, string>;
      const values = COPIES[copy]?.(request.session) ?? {};
      await logIn(request, false);
      RESTORES[restore]?.(request.session, values);
    }),
  );
  app.get(
    "/cookie/:change",
    changing(async (request) => {
      const previous = request.session;
      await call(request, "regenerate");
      Object.assign(request.session, { passport: { user: userId } });
      const change = { ...COOKIE_CHANGES, ...TOLERATED }[String(request.params["change"])];
      change?.(request.session, previous);
    }),
  );
  app.get(
    "/keep",
    changing((request) => logIn(request, true)),
  );
  app.get(
    "/replace",
    changing((request) => (request.session = _.cloneDeep(request.session))),
  );
  app.get("/state", ({ session, user }, response) => {
    const { originalMaxAge } = session.cookie;
    const hours = typeof originalMaxAge === "number" ? Math.round(originalMaxAge / HOUR_MS) : null;
    response.json({ user, cart: session.cart, theme: session.theme, hours });
  });
};

/** Returns what a visitor with a cart and a cookie of three hours has after a request to `path`. */
async function stateAfter(path: string, instances: Visitor["instances"]) {
  const visitor = new Visitor(instances);
  await visitor.send("/remember");
  const { status } = await visitor.send(path);
  return { status, ...((await (await visitor.send("/state")).json()) as object) };
}

describe.each([null, HOUR_MS])("with maxAge %s", (maxAge) => {
  it("a login that copies the session has the same result as with express-session", async () => {
    const options = { secret: "old", resave: false, saveUninitialized: false };
    const cookie = maxAge === null ? {} : { maxAge };
    const original = await startApplication(expressSession({ ...options, cookie }), routes);
    const { visitor } = await openShop({ cookie }, routes);
    // express-session throws if a JSON copy is merged into its cookie.
    const paths = [
      ...Object.keys(COPIES).flatMap((copy) =>
        Object.keys(RESTORES).map((restore) => `/copy/${copy}/${restore}`),
      ),
      ...Object.keys(COOKIE_CHANGES).map((change) => `/cookie/${change}`),
      "/keep",
    ].filter((path) => !/JSON.*\/merge$/.test(path));

    for (const path of paths) {
      userId += 1;
      const expected = await stateAfter(path, [original]);
      expect.soft(expected, path).toMatchObject({ status: 302, user: { id: userId } });
      expect.soft(await stateAfter(path, visitor.instances), path).toEqual(expected);
    }
  });
});

it.each([
  ["delete", 1],
  ["null", 1],
  ["expires as JSON", 3],
  ["merge of JSON", 3],
])("logs in after a change that express-session rejects: %s", async (change, hours) => {
  const { visitor } = await openShop({ cookie: { maxAge: HOUR_MS } }, routes);

  const state = await stateAfter(`/cookie/${change}`, visitor.instances);

  expect(state).toMatchObject({ status: 302, user: { id: userId }, hours });
});

it("sends the copied lifetime with the login's cookie", async () => {
  const { visitor } = await openShop({}, routes);
  await visitor.send("/remember");

  await visitor.send("/copy/JSON/assign");

  expect(Math.round((visitor.cookie("__Host-session")?.TTL() ?? 0) / HOUR_MS)).toBe(3);
});

it("refuses to save a copy in place of req.session, and keeps the login", async () => {
  const { visitor } = await openShop({}, routes);
  await visitor.logIn(7);

  expect(await visitor.read("/replace")).toMatch(/^500 .*Cannot save a copy/);

  expect((await visitor.open()).user).toEqual({ id: 7 });
});
