import { session, type SessionOptions, SessionStore } from "@coatcheck/client/express-session";
import { expect, expectTypeOf, it } from "vitest";

import { connect } from "../web/site.ts";
import { collectWarnings, openMigration, openShop, userIdOf } from "./shop.ts";

it.each([
  [undefined],
  [null],
  [{}],
  [{ secret: "s" }],
  [{ subject: undefined }],
  [{ subject: null }],
  [{ subject: true }],
  [{ subject: "" }],
  [{ subject: "userId" }],
])("does not start with the options %o, and shows each kind of subject", (options) => {
  expect(() => session(connect("127.0.0.1:1"), options as SessionOptions)).toThrow(
    /subject: \(values\) => values\.userId .* subject: "passport" .* subject: false /,
  );
});

it("requires the subject in the types too", () => {
  expectTypeOf<{ secret: string }>().not.toExtend<SessionOptions>();
  expectTypeOf<Parameters<typeof session>["length"]>().toEqualTypeOf<2>();
});

it("keeps the sessions of a site without users anonymous", async () => {
  const { visitor, stored } = await openShop({ subject: false });

  expect((await visitor.open("/set?cart=coat")).cart).toBe("coat");
  expect((await stored()).subject).toBe("");
});

it.each(["new", "moved"])("revokes a %s Passport login despite subject: false", async (kind) => {
  const { at, old, current, sessions } = await openMigration({ subject: false });
  await at(kind === "new" ? current : old, "/login?username=7&password=right");
  expect((await at(current)).user).toEqual({ id: 7 });

  await sessions.revokeSubject(7);

  expect((await at(current)).user).toBeUndefined();
});

it.each([
  ["passport", { id: "ada" }],
  [false, undefined],
] as const)(
  "with subject: %s, another adapter's session has the user %o",
  async (subject, user) => {
    const { visitor, sessions } = await openShop({ subject });
    const { token } = await sessions.create({ subject: "ada" });
    visitor.jar.setCookieSync(
      `__Host-session=${token.reveal()}; Secure; Path=/`,
      "https://shop.example",
    );

    expect((await visitor.open()).user).toEqual(user);
  },
);

it("ends a login that was stored without a subject, and accepts the next one", async () => {
  const { visitor, start, stored } = await openShop({ subject: false });
  await visitor.open("/set?userId=7&cart=coat");
  visitor.instances = [await start({ subject: userIdOf })];
  collectWarnings();

  expect((await visitor.open()).cart).toBeUndefined();
  expect((await visitor.open("/set?userId=7&cart=hat")).cart).toBe("hat");
  expect((await stored()).subject).toBe("7");
});

it("applies a store's own subject in a process without the middleware", async () => {
  const { visitor, sessions, stored } = await openShop({ subject: userIdOf });
  const { id } = await visitor.open("/set?userId=7&cart=coat");
  const store = new SessionStore(sessions, { subject: userIdOf });

  expect(await new SessionStore(sessions).get(id)).toMatchObject({ userId: "7" });
  await expect(store.set(id, { userId: "8" })).rejects.toThrow("Cannot log a user in");
  await store.set(id, { cart: "coat" });

  expect((await stored()).state).toBe("revoked");
});

it.each([
  ["passport.user", userIdOf, "/login?username=7&password=right"],
  ["userId", "passport", "/set?userId=7"],
  ["user", false, "/set?user=ada"],
] as const)("warns once if `subject` misses a login in %s", async (key, subject, path) => {
  const { visitor, start } = await openShop();
  visitor.instances = [await start({ subject })];
  const warnings = collectWarnings();
  await visitor.open("/set?cart=coat&username=");
  expect(warnings).toEqual([]);

  await visitor.open(path);
  await visitor.open("/set?cart=hat");

  expect(warnings).toEqual([expect.stringContaining(`it has req.session.${key}. Correct`)]);
});
