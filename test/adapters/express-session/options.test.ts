import { session, type SessionOptions } from "@coatcheck/client/express-session";
import expressSession from "express-session";
import supertest from "supertest";
import { expect, it, onTestFinished, vi } from "vitest";

import { connect } from "../web/site.ts";
import { startApplication } from "./application.ts";
import { collectWarnings, openShop } from "./shop.ts";

it.each<[Partial<SessionOptions>, string]>([
  [{ resave: true }, "resave: true, because"],
  [{ cookie: { path: "/admin" } }, "cookie.path, because"],
  [{ cookie: { httpOnly: false } }, "cookie.httpOnly: false, because"],
  [{ cookie: { priority: "high" } }, "cookie.priority, because"],
  [{ cookie: { sameSite: false } }, "cookie.sameSite: false, and"],
])("explains at start-up that %j has no effect", (options, explanation) => {
  const warnings = collectWarnings();

  session(connect("127.0.0.1:1"), { subject: "passport", secret: "s", resave: false, ...options });

  expect(warnings).toEqual([expect.stringContaining(`Coatcheck ignores ${explanation}`)]);
});

it.each([
  [{ cookie: () => ({}) }, "a function is not supported"],
  [{ name: "my app" }, "Invalid name"],
  [{ secret: [] }, "Invalid secret"],
  [{ store: {} }, "an express-session store"],
  [{ saveUninitialised: false }, 'Unknown option "saveUninitialised"'],
  [{ cookie: { expires: new Date(Number.NaN) } }, "a valid Date"],
  [{ maxAge: 1_000 }, 'Unknown option "maxAge". It may belong in "cookie.maxAge"'],
  [{ secure: true }, 'It may belong in "cookie.secure"'],
  [{ trustedOrigins: [] }, 'It may belong in "csrf.trustedOrigins"'],
  [{ cookie: { rolling: true } }, 'Unknown option "cookie.rolling". It may belong in "rolling"'],
])("refuses %j at start-up", (options, message) => {
  const all = { subject: "passport", ...options } as SessionOptions;

  expect(() => session(connect("127.0.0.1:1"), all)).toThrow(message);
});

it.each<[Partial<SessionOptions>, string]>([
  [{}, "__Host-session=…; Path=/; HttpOnly; Secure; SameSite=Lax"],
  [
    { name: "__Host-sid", cookie: { sameSite: true } },
    "__Host-coatcheck-sid=…; Path=/; HttpOnly; Secure; SameSite=Strict",
  ],
  [{ name: "__session", exactName: true }, "__session=…; Path=/; HttpOnly; Secure; SameSite=Lax"],
  [
    { cookie: { domain: "Shop.example" } },
    "__Secure-session=…; Domain=shop.example; Path=/; HttpOnly; Secure; SameSite=Lax",
  ],
  [
    { proxy: true, cookie: { secure: "auto", sameSite: "auto" } },
    "__Host-session=…; Path=/; HttpOnly; Secure; SameSite=None",
  ],
  [
    { cookie: { secure: "auto", sameSite: "none" } },
    "coatcheck-session=…; Path=/; HttpOnly; SameSite=Lax",
  ],
  [
    { cookie: { secure: "auto", sameSite: "auto" } },
    "coatcheck-session=…; Path=/; HttpOnly; SameSite=Lax",
  ],
])("turns %j into its cookie", async (options, cookie) => {
  const { visitor } = await openShop(options);

  const response = await visitor.send("/set?cart=coat");

  expect(
    response.headers
      .getSetCookie()
      .join()
      .replace(/cc1_\w+/, "…"),
  ).toBe(cookie);
});

it.each([
  [false, "coat", []],
  [undefined, undefined, [expect.stringContaining("Set cookie.secure to false")]],
])("with secure: %s, gives supertest.agent the cart %s", async (secure, cart, explanations) => {
  const { visitor } = await openShop({ cookie: { secure } });
  const warnings = collectWarnings();
  const agent = supertest.agent(visitor.instances[0] ?? expect.fail("no instance"));

  const { body } = (await agent.get("/set?cart=coat").redirects(1)) as { body: { cart?: string } };

  expect([body.cart, warnings]).toEqual([cart, explanations]);
});

it.each([[null], [false], [0], [""]])("accepts %j wherever express-session does", async (value) => {
  function each(names: string) {
    return Object.fromEntries(names.split(" ").map((name) => [name, value]));
  }
  collectWarnings();
  const cookie = each("domain path sameSite secure httpOnly partitioned priority");
  const options: object = {
    ...each("genid name key store proxy resave rolling saveUninitialized unset"),
    cookie: { ...cookie, ...(value !== 0 && each("maxAge expires")) },
  };
  const { visitor, start, sessions } = await openShop();
  const original = await startApplication(expressSession({ secret: "s", ...options }));

  for (const instance of [original, await start(options)]) {
    visitor.instances = [instance];
    const { headers } = await visitor.send("/set?cart=coat");
    expect(headers.get("set-cookie")).not.toMatch(/; (Domain|Expires|Secure|Partitioned)/);
    expect((await visitor.open()).cart).toBe("coat");
  }
  for (const other of [each("cookie secret"), { secret: ["s", value] }])
    expect(() => session(sessions, { subject: false, ...other } as SessionOptions)).not.toThrow();
});

it('warns in production of secure: false, but not of "auto"', async () => {
  // The warning is emitted once for each copy of the module.
  vi.resetModules();
  const { session: create } = await import("@coatcheck/client/express-session");
  const warnings = collectWarnings();
  vi.stubEnv("NODE_ENV", "production");
  onTestFinished(() => {
    vi.unstubAllEnvs();
    vi.resetModules();
  });

  create(connect("127.0.0.1:1"), { subject: false, cookie: { secure: "auto" } });
  expect(warnings).toEqual([]);
  create(connect("127.0.0.1:1"), { subject: false, cookie: { secure: false } });
  expect(warnings).toEqual([expect.stringContaining("cookie.secure is false")]);
});

it("does not warn of plain HTTP behind a proxy that sends Forwarded", async () => {
  const { visitor } = await openShop();
  const warnings = collectWarnings();

  await supertest(visitor.instances[0] ?? "")
    .get("/")
    .set("forwarded", "proto=https")
    .expect(200);

  expect(warnings).toEqual([]);
});
