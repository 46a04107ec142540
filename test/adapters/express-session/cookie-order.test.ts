import type { Server } from "node:http";

import type { SessionOptions } from "@coatcheck/client/express-session";
import supertest from "supertest";
import { describe, expect, it } from "vitest";

import type { Routes } from "./application.ts";
import { openMigration, openShop } from "./shop.ts";

const [TOKEN, VERSION] = ["__Host-session", "__Host-session-version"];
const BROWSER = { headers: { "user-agent": "Mozilla/5.0" } };

const ROUTES: Routes = (app) => {
  app.get("/update", (request, response, next) => {
    request.coatcheck.update({ set: { theme: "dark" } }).then(() => response.end(), next);
  });
  app.get("/welcome", (request, response, next) => {
    request.login({ id: 7 }, (error?: Error) => {
      request.flash("error", "Welcome");
      if (error) next(error);
      else response.end();
    });
  });
};

function namesIn({ headers }: Response): (string | undefined)[] {
  return headers.getSetCookie().map((cookie) => cookie.split("=")[0]);
}

describe.each([
  ["first", 0],
  ["last", -1],
])("a client that keeps only the %s cookie of each response", (_, index) => {
  function clientOf(server: Server | undefined) {
    let cookie = "";
    return async (path: string) => {
      const response = await supertest(server ?? "")
        .get(path)
        .set({ cookie, "x-forwarded-proto": "https" });
      cookie = response.get("Set-Cookie")?.at(index) ?? cookie;
      return response.body as unknown;
    };
  }

  it.each<Partial<SessionOptions>>([
    {},
    { cookie: { maxAge: 600_000 } },
    { rolling: true },
    { rolling: true, csrf: { secrets: ["s".repeat(32)] } },
  ])("stays logged in through a flash message and a change, with %j", async (options) => {
    const { visitor } = await openShop(options, ROUTES);
    const get = clientOf(visitor.instances[0]);

    await get("/welcome");
    expect(await get("/")).toMatchObject({ user: { id: 7 }, errors: ["Welcome"] });
    await get("/set?cart=hat");
    await get("/update");

    expect(await get("/")).toMatchObject({ user: { id: 7 }, errors: [], cart: "hat" });
  });
});

it("sets no version cookie for a new session", async () => {
  const { visitor } = await openShop({}, ROUTES);

  expect(namesIn(await visitor.send("/welcome", BROWSER))).toEqual([TOKEN]);
  expect(await visitor.open()).toMatchObject({ user: { id: 7 }, errors: ["Welcome"] });
});

it.each([
  [600_000, [TOKEN, VERSION, TOKEN]],
  [null, [VERSION]],
])("gives a browser's change with maxAge %s the cookies %j", async (maxAge, names) => {
  const { visitor } = await openShop({ cookie: { maxAge } });
  await visitor.logIn(7);

  expect(namesIn(await visitor.send("/set?cart=hat", BROWSER))).toEqual(names);
  expect(await visitor.open()).toMatchObject({ user: { id: 7 }, cart: "hat" });
});

it("does not renew the token for a change if a rotation may replace it meanwhile", async () => {
  const { visitor } = await openShop({ rotation: { everyMs: 600_000 } });
  await visitor.logIn(7);

  expect(namesIn(await visitor.send("/set?cart=hat"))).toEqual([VERSION]);
});

it("keeps the version cookie for a moved session, whose token other requests share", async () => {
  const { visitor, current } = await openMigration();
  await visitor.logIn(7);
  visitor.instances = [current];

  expect(namesIn(await visitor.send("/set?cart=hat", BROWSER))).toEqual([TOKEN, VERSION, TOKEN]);
});

it("clears the token's cookie first and last", async () => {
  const { visitor } = await openShop({ csrf: { secrets: ["s".repeat(32)] } }, (app) => {
    app.get("/destroy", (request, response) => request.session.destroy(() => response.end()));
  });
  await visitor.logIn(7);

  expect(namesIn(await visitor.send("/destroy"))).toEqual([TOKEN, `${TOKEN}-csrf`, TOKEN]);
  expect(visitor.token).toBeUndefined();
});
