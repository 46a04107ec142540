import type { Request } from "express";
import { expect, it, vi } from "vitest";

import { call, collectWarnings, openMigration, openShop } from "./shop.ts";

const LARGE = "x".repeat(70_000);

it.for<[string, RegExp, (request: Request, done: () => void) => unknown]>([
  [
    "too much data",
    /invalid-field.*bytes/,
    ({ session }, done) => Object.assign(session, { cart: LARGE }).save(done),
  ],
  [
    "a value without JSON",
    /BigInt/,
    ({ session }, done) => Object.assign(session, { cart: 1n }).save(done),
  ],
  [
    "a user without an id",
    /`subject`/,
    ({ session }, done) => Object.assign(session, { passport: { user: {} } }).save(done),
  ],
  [
    "a destroyed session",
    /destroyed/,
    ({ session }, done) => session.destroy(() => session.save(done)),
  ],
  [
    "too much data in store.set",
    /invalid-field.*bytes/,
    ({ session, sessionStore }, done) => {
      sessionStore.set(session.id, { cookie: session.cookie, cart: LARGE } as never, done);
    },
  ],
])("reports once the refusals of %s that a callback ignores", async ([, cause, act]) => {
  const { visitor, start } = await openShop({}, (app) => {
    app.get("/careless", (request, response) => act(request, () => response.end()));
  });
  const warnings = collectWarnings();
  const logger = { info: vi.fn(), warn: vi.fn() };
  async function failAt(instance: Awaited<ReturnType<typeof start>>) {
    visitor.instances = [instance];
    await visitor.open("/set?cart=hat");
    expect(await visitor.read("/careless")).toBe("200 ");
  }
  const matching: unknown = expect.stringMatching(cause);

  const withoutLogger = await start();
  await failAt(withoutLogger);
  await failAt(withoutLogger);
  expect(warnings).toEqual([matching]);
  const withLogger = await start({ logger });
  await failAt(withLogger);
  await failAt(withLogger);
  expect(logger.warn.mock.calls).toEqual([[expect.any(String), { cause: matching }]]);
});

it.for(["destroy", "regenerate"] as const)(
  "reports a failed %s without the old store's message",
  async (method) => {
    const { visitor, oldStore, at, current } = await openMigration({}, (app) => {
      app.get("/careless", (request, response) =>
        call(request, method).catch(() => response.end()),
      );
    });
    await visitor.logIn(7);
    await at(current);
    oldStore.destroy = (id, done) => {
      done?.(new RangeError(id));
    };
    const warnings = collectWarnings();

    await visitor.send("/careless");

    expect(warnings).toEqual(["Coatcheck: a method of req.session failed: RangeError"]);
  },
);

it("reports each cause, however many sizes a visitor tries", async () => {
  const { visitor, start } = await openShop({}, (app) => {
    app.get("/careless/:size", ({ session, params: { size } }, response) => {
      session.cart = size === "bigint" ? 1n : "x".repeat(Number(size));
      session.save(() => response.end());
    });
  });
  visitor.instances = [await start()];
  await visitor.logIn(7);
  const warnings = collectWarnings();

  for (const size of [70_000, 70_001, 2_000_000, 2_000_001, "bigint"])
    await visitor.send(`/careless/${size}`);

  expect(warnings).toEqual([
    expect.stringContaining("attributes"),
    expect.stringContaining("receive_bytes_max"),
    expect.stringContaining("BigInt"),
  ]);
});
