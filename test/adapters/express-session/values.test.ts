import assert from "node:assert/strict";
import { inspect } from "node:util";

import { decode } from "#client/express-session/value-codec.ts";
import type { SessionValues } from "@coatcheck/client/express-session";
import type { Request } from "express";
import expressSession from "express-session";
import * as fc from "fast-check";
import { describe, expect, it, vi } from "vitest";

import { repetitions } from "../../kit/random/scale.ts";
import { type Routes, startApplication } from "./application.ts";
import { call, openShop } from "./shop.ts";
import { Visitor } from "./visitor.ts";

/* oxlint-disable typescript/no-unsafe-member-access, typescript/no-unsafe-call, typescript/no-unsafe-assignment, typescript/no-unsafe-return -- Handlers use the session without types */

type Handler = (session: SessionValues, request: Request) => unknown;

const DATA = { name: "ada", cart: { items: ["coat"] }, count: 1, tags: ["a"], 7: [7], none: null };

/** Returns a route, and a function that runs a handler in it and returns the handler's result. */
function remote() {
  const handlers: Handler[] = [];
  const results: unknown[] = [];
  const routes: Routes = (app) => {
    app.get("/run/:index", async (request, response) => {
      const index = Number(request.params.index);
      results[index] = await handlers[index]?.(request.session, request);
      response.end("done");
    });
  };
  async function run(visitor: Visitor, handler: Handler): Promise<unknown> {
    const index = handlers.push(handler) - 1;
    expect(await visitor.read(`/run/${index}`)).toBe("200 done");
    return results[index];
  }
  return { routes, run };
}

/** Starts one instance, so that all requests share one cached session with these attributes. */
async function openSession(attributes: Record<string, string>) {
  const { routes, run } = remote();
  const { visitor, sessions, stored } = await openShop({}, routes);
  visitor.instances = visitor.instances.slice(0, 1);
  const { token } = await sessions.create({ policy: "express-session", attributes });
  visitor.jar.setCookieSync(
    `__Host-session=${token.reveal()}; Secure; Path=/`,
    "https://shop.example",
  );
  return { stored, run: (handler: Handler) => run(visitor, handler) };
}

function dataOf(session: object): object {
  return { ...session, cookie: undefined };
}

const HANDLERS: Record<string, Handler> = {
  "Object.keys": (session) => Object.keys(session).sort(),
  spread: dataOf,
  "JSON.stringify": (session) => dataOf(JSON.parse(JSON.stringify(session)) as object),
  structuredClone: (session) => dataOf(structuredClone(session)),
  "in and hasOwnProperty": (session) =>
    ["cart", "name", "other"].map((key) => [key in session, Object.hasOwn(session, key)]),
  deepEqual: (session) => {
    assert.deepEqual({ ...session }, { ...DATA, cookie: session["cookie"] });
  },
  "two reads": (session) => session["cart"] === session["cart"],
  "a nested change": (session) => session["cart"].items.push("hat"),
  "a change through a copy": (session) => ({ ...session })["tags"].pop(),
  "a change after inspect": (session) => inspect(session) !== "" && session["tags"].pop(),
  "delete before a read": (session) => delete session["cart"] && delete session["name"],
  "delete and assign": (session) => delete session["cart"] && (session["cart"] = [1]),
  "assign before a read": (session) => (session["cart"] = "none"),
  "assign undefined": (session) => (session["cart"] = session["name"] = undefined),
  "assign the same text as a string": (session) => (session["count"] = "1"),
  "Object.assign": (session) => dataOf(Object.assign(session, { tags: [], more: { a: 1 } })),
  "one object under two keys": (session) => (session["other"] = session["tags"]).push("b"),
  defineProperty: (session) => void Object.defineProperty(session, "cart", { value: 5 }),
  "a hidden key": (session) => void Object.defineProperty(session, "cart", { enumerable: false }),
  "an heir's assignment": (session) => (Object.create(session).cart = 5),
  "a sealed session": (session) => (Object.seal(session)["cart"] = 5),
  "a frozen session": (session) => Object.freeze(session)["tags"].push("b"),
  "a proxy in its place": (session, request) => {
    const proxy = new Proxy(session, { get: (target, key) => Reflect.get(target, key) });
    Object.assign(request, { session: proxy });
    return proxy["tags"].push("b");
  },
  "a reference kept across save": async (session, request) => {
    const { cart } = session;
    cart.items.push("hat");
    await call(request, "save");
    cart.items.push("scarf");
    return cart === session["cart"];
  },
  "a change that is undone after save": async (session, request) => {
    session["tags"].push("b");
    await call(request, "save");
    session["tags"].pop();
  },
  "a first read after regenerate": async (session, request) => {
    await call(request, "regenerate");
    Object.assign(request.session, { cart: session["cart"] });
  },
  "a change before reload": async (session, request) => {
    session["tags"].push("b");
    await call(request, "reload");
    return dataOf(request.session);
  },
};

it("gives handlers the same results and saves the same data as express-session", async () => {
  const { routes, run } = remote();
  const options = { secret: "old", resave: false, saveUninitialized: false };
  const original = await startApplication(expressSession(options), routes);
  const { visitor: shop } = await openShop({}, routes);
  async function observe(visitor: Visitor, handler: Handler): Promise<unknown[]> {
    await run(visitor, (session) => Object.assign(session, structuredClone(DATA)));
    return [await run(visitor, handler), await run(visitor, dataOf)];
  }

  for (const [name, handler] of Object.entries(HANDLERS)) {
    expect(await observe(new Visitor(shop.instances), handler), name).toStrictEqual(
      await observe(new Visitor([original]), handler),
    );
  }
});

describe("the values of a cached session", () => {
  it("keep their order when a handler reads or assigns them", async () => {
    const { run } = await openSession({ a: "[1]", b: "text", c: "{}", d: "[2]" });
    const order = await run((session) => Object.keys(session));

    const later = await run((session) => {
      session["a"] = session["c"];
      return Object.keys(session);
    });

    expect(order).toHaveLength(5);
    expect(later).toEqual(order);
  });

  it("are shown by util.inspect", async () => {
    const { run } = await openSession({ cart: '{"items":["coat"]}' });

    const text = await run((session) => inspect({ session }, { depth: 3 }));

    expect(text).toContain("session: SessionObject {");
    expect(text).toContain("cart: { items: [ 'coat' ] }");
  });

  it("do not show a request's unsaved change to another request", async () => {
    const { run, stored } = await openSession({ cart: '{"items":["coat"]}' });

    const seen = await run(async (session) => {
      session["cart"].items.push("hat");
      return await run((other) => other["cart"]);
    });

    expect(seen).toEqual({ items: ["coat"] });
    expect((await stored()).attributes.get("cart")).toBe('{"items":["coat","hat"]}');
  });

  it("are neither parsed nor encoded unless a handler reads them", async () => {
    const { run } = await openSession({ read: '["read"]', unread: '["unread"]' });
    using parse = vi.spyOn(JSON, "parse");
    using stringify = vi.spyOn(JSON, "stringify");

    await run((session) => session["read"]);

    expect(parse).toHaveBeenCalledWith('["read"]');
    expect(parse).not.toHaveBeenCalledWith('["unread"]');
    expect(stringify).not.toHaveBeenCalledWith(["unread"]);
  });

  it("keep a text that is not canonical JSON, even if another key changes", async () => {
    const texts = { a: '{ "b": 1.0, "1": 2 }', b: '"quoted"', c: " true", d: "1.10", e: "[open" };
    const { run, stored } = await openSession(texts);

    const seen = await run(dataOf);
    const { version } = await stored();
    await run((session) => (session["copy"] = dataOf(session)));

    expect(seen).toEqual({ a: { b: 1, 1: 2 }, b: "quoted", c: true, d: "1.10", e: "[open" });
    expect([version, (await stored()).version]).toEqual([1, 2]);
    expect(Object.fromEntries((await stored()).attributes)).toMatchObject(texts);
  });

  it("hide no member of the session, and such keys survive a save", async () => {
    const keys = ["__proto__", "constructor", "save", "toString"];
    const { run, stored } = await openSession(
      Object.fromEntries(keys.map((key) => [key, '{"isAdmin":true}'])),
    );

    const seen = await run((session) => {
      session["views"] = 1;
      return [Object.keys(session), session["isAdmin"], typeof session["save"]];
    });

    expect(seen).toEqual([["cookie", "views"], undefined, "function"]);
    expect([...(await stored()).attributes.keys()].sort()).toEqual([...keys, "views"]);
  });
});

it("decodes a text as JSON, unless it is not JSON or a number that would change", async () => {
  function reference(text: string): unknown {
    try {
      const value: unknown = JSON.parse(text);
      return typeof value === "number" && String(value) !== text ? text : value;
    } catch {
      return text;
    }
  }
  const parts = [
    ...Array.from('-+.01e \n\u00a0"[]{}x'),
    "true",
    "null",
    "Infinity",
    "NaN",
    "1e+21",
  ];
  const texts = fc.array(fc.constantFrom(...parts), { maxLength: 4 }).map((all) => all.join(""));
  const property = fc.property(fc.oneof(texts, fc.json()), (text) => {
    expect(decode(text)).toEqual(reference(text));
  });

  await fc.assert(property, { seed: 1, numRuns: repetitions(12_000) });
});
