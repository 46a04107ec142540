import { sessionIdOf } from "@coatcheck/client";
import { delegationHeaders, delegationToken, forwardingHeaders } from "@coatcheck/client/express";
import type { Request } from "express";
import { expect, it } from "vitest";

import { call, collectWarnings, openShop, userIdOf } from "./shop.ts";

const TERMS = { audience: ["orders"] };
const CREDENTIALS: Record<string, (request: Request) => unknown> = {
  delegationHeaders: async ({ coatcheck }) =>
    (await delegationHeaders(coatcheck, TERMS)).authorization,
  delegationToken: async ({ coatcheck }) => (await delegationToken(coatcheck, TERMS)).reveal(),
  forwardingHeaders: ({ coatcheck }) => forwardingHeaders(coatcheck).authorization,
};

/** `/call` assigns its query to the session, and responds with the user whom a service would see. */
async function start(method: string, options = {}) {
  const shop = await openShop({ subject: userIdOf, ...options }, (app) => {
    app.get("/call", async (request, response) => {
      const { save, ...values } = request.query;
      Object.assign(request.session, values);
      if (save !== undefined) await call(request, "save");
      const token = String(await CREDENTIALS[method](request)).replace("Bearer ", "");
      const result = await shop.sessions.validate(token, {
        acceptDelegation: true,
        allowAnonymous: true,
      });
      response.json({ user: result.kind === "valid" && result.session.subject });
    });
  });
  return {
    ...shop,
    actsFor: async (query: string) => (await shop.visitor.open(`/call?${query}`)).user,
  };
}

it.each(Object.keys(CREDENTIALS))(
  "%s does not act for the user before an unsaved login",
  async (method) => {
    const { visitor, actsFor } = await start(method);
    await visitor.open("/set?userId=ada");

    expect(await actsFor("cart=hat&userId=ada")).toBe("ada");
    await expect(actsFor("userId=bob")).rejects.toThrow(
      /500.*another user.*req\.session\.save\(\)/,
    );
    expect(await actsFor("userId=eve&save")).toBe("eve");
  },
);

it("acts for the user whom an unsaved logout removes", async () => {
  const { visitor, actsFor } = await start("delegationHeaders");
  await visitor.open("/set?userId=ada");

  expect(await actsFor("userId=")).toBe("ada");
});

it("acts for an anonymous session before an unsaved login, and warns once", async () => {
  const warnings = collectWarnings();
  const { visitor, actsFor } = await start("delegationHeaders");
  visitor.instances.length = 1;

  for (let count = 0; count < 2; count += 1) {
    await visitor.open("/set?userId=");
    await visitor.open("/set?cart=hat");
    const anonymous = sessionIdOf(visitor.token);
    expect(await actsFor("userId=ada")).toBe("");
    expect(sessionIdOf(visitor.token)).not.toBe(anonymous);
  }

  expect(warnings.filter((warning) => warning.includes("anonymous session"))).toEqual([
    expect.stringContaining("req.session.save()"),
  ]);
});

it("explains the refusal of a call before the first login is saved", async () => {
  const warnings = collectWarnings();
  const { actsFor } = await start("delegationHeaders");

  await expect(actsFor("userId=ada")).rejects.toThrow("401");

  expect(warnings).toContainEqual(expect.stringContaining("callback of req.session.save()"));
});

it("compares the data with the loaded data, if the stored subject differs by design", async () => {
  const { visitor, actsFor, start: startInstance } = await start("delegationHeaders");
  await visitor.open("/set?userId=ada&email=ada@shop.example");

  visitor.instances = [
    await startInstance({ subject: ({ email }) => String(email), keepStoredSubject: true }),
  ];

  expect(await actsFor("")).toBe("ada");
});

it("does not fall back to the session of another application that a login leaves alive", async () => {
  const {
    visitor,
    sessions,
    start: startInstance,
  } = await openShop({ subject: userIdOf }, (app) => {
    app.get("/call", async (request, response) => {
      const { token } = await request.coatcheck.login({ subject: "bob" });
      await sessions.rotate(token, { trigger: "privilege-change" });
      response.json(await delegationHeaders(request.coatcheck, TERMS));
    });
  });
  await visitor.open("/set?userId=ada");

  visitor.instances = [await startInstance({ clientId: "admin" }, sessions)];

  await expect(visitor.open("/call")).rejects.toThrow("401");
});

it("ignores a value that cannot be saved, which the handler removes later", async () => {
  const { visitor } = await openShop({ subject: userIdOf }, (app) => {
    app.get("/call", (request, response) => {
      request.session.cart = request.session;
      const headers = forwardingHeaders(request.coatcheck);
      delete request.session.cart;
      response.json(headers);
    });
  });
  await visitor.open("/set?userId=ada");

  expect(await visitor.open("/call")).toHaveProperty("authorization");
});
