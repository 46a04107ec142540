import { CsrfTokens, SessionCookies } from "@coatcheck/client/cookies";
import { coatcheck } from "@coatcheck/client/express";
import { describe, expect, it } from "vitest";

import { onNode } from "./frameworks/http.ts";
import { connect, openSite } from "./site.ts";

describe("a web adapter", () => {
  it.for<[string, unknown]>([
    ["cookie.name", { cookie: { name: "session" } }],
    ["cookie.name", { cookie: { name: "__Host-a; Domain=example" } }],
    ["cookie.name", { cookie: { name: "__Secure-id" } }],
    ["cookie.name", { cookie: { name: "__Host-id", domain: "shop.example" } }],
    ["cookie.name", { cookie: { name: "__secure-id", secure: false } }],
    ["cookie.secure", { cookie: { secure: false, partitioned: true } }],
    ["cookie.secure", { cookie: { secure: false, sameSite: "none" } }],
    ["cookie.httpOnly", { cookie: { httpOnly: false } }],
    ["cookie.domain", { cookie: { domain: "https://shop.example" } }],
    ["cookie.domain", { cookie: { domain: "shop..example" } }],
    ["csrf.secrets", { csrf: { secrets: undefined } }],
    ["csrf.secrets", { csrf: { secrets: ["short"] } }],
    ["csrf.trustedOrigins", { csrf: { trustedOrigins: ["null"] } }],
    ["rotation.everyMs", { rotation: {} }],
    ["rotation.everyMs", { rotation: { everyMs: 900 } }],
    ["imported.idOf", { imported: { name: "sid" } }],
  ])("rejects a weak or invalid %s (S-48)", ([option, options]) => {
    expect(() => coatcheck(connect("127.0.0.1:1"), options as never)).toThrow(
      new RegExp(`^(Invalid ${option}: expected|Unknown option "${option}")`),
    );
  });

  it.for([{ minAAL: 2 }, { minAal: undefined }, { audienceClientIds: [] }])(
    "rejects an access rule with a misspelt, undefined or empty option: %o",
    (rule) => {
      expect(() => coatcheck(connect("127.0.0.1:1")).require(rule as never)).toThrow(
        /^(Unknown option "minAAL"|Invalid (minAal|audienceClientIds): expected)/,
      );
    },
  );
});

describe("the session cookie", () => {
  it("uses the configured name, SameSite and persistence, and accepts only a token as its value", async () => {
    const { sessions } = await openSite(onNode);
    const { token, session } = await sessions.create({ subject: "ada" });
    const cookies = new SessionCookies({
      name: "__Host-Http-id",
      sameSite: "strict",
      persistent: ({ policy }) => policy === "remember-me",
    });

    expect(cookies.set(token, session)).toBe(
      `__Host-Http-id=${token.reveal()}; Path=/; HttpOnly; Secure; SameSite=Strict`,
    );
    expect(cookies.clear()).toBe(
      "__Host-Http-id=; Max-Age=0; Path=/; HttpOnly; Secure; SameSite=Strict",
    );
    expect(() => cookies.set("a".repeat(5_000), session)).toThrow(
      /^Invalid token: .*; received a string of 5000 bytes$/,
    );
  });

  it.for([
    "__host-session=x",
    "\u00a0__Host-session=x",
    "%5F_Host-session=x",
    "a=b,__Host-session=x",
  ])("is not read under a name that a subdomain could set: %s", (header) => {
    expect(new SessionCookies().read(header)).toBeUndefined();
  });
});

describe("a CSRF token", () => {
  it("is valid only while the secret that signed it is configured", () => {
    const [old, next] = ["o".repeat(32), "n".repeat(32)];
    const issued = new CsrfTokens([old]).issue("id");

    expect(new CsrfTokens([next, old]).verify("id", issued)).toBe(true);
    expect(new CsrfTokens([next]).verify("id", issued)).toBe(false);
  });
});
