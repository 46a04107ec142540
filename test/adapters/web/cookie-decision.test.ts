import { type CookieInputs, decideCookie } from "#client/web/cookie-decision.ts";
import { describe, expect, it } from "vitest";

import { WEB_FRAMEWORKS } from "./frameworks/http.ts";
import { Browser, openSite, startApplication } from "./site.ts";

const RESULTS = {
  none: undefined,
  current: { kind: "valid", superseded: false },
  superseded: { kind: "valid", superseded: true },
  unavailable: { kind: "unavailable" },
  revoked: { kind: "invalid", outcome: "revoked" },
  rotated: { kind: "invalid", outcome: "rotated" },
  mismatch: { kind: "invalid", outcome: "binding-mismatch" },
  unknown: { kind: "invalid", outcome: "not-found" },
} as unknown as Record<string, CookieInputs["latest"]>;

function decide(inputs: Partial<CookieInputs>) {
  const flags = { isAnonymous: false, hasHiddenSession: false, wasRefused: false };
  const results = { latest: undefined, presented: undefined };
  return decideCookie({ intent: "none", elapsedMs: 0, ...flags, ...results, ...inputs });
}

/** Returns the names of the results for which the decision is not to keep the cookie. */
function changes(field: "latest" | "presented", inputs: Partial<CookieInputs>) {
  return Object.entries(RESULTS).flatMap(([name, result]) => {
    const decision = decide({ ...inputs, [field]: result });
    return decision === "keep" ? [] : [`${decision} ${name}`];
  });
}

it.each<[Partial<CookieInputs>, string[]]>([
  [{ intent: "none" }, []],
  [{ intent: "renew" }, ["set current"]],
  [{ intent: "issue" }, ["set none", "set current", "set unavailable"]],
  [{ intent: "issue", hasHiddenSession: true }, ["set none", "set current", "set unavailable"]],
  [{ intent: "issue", hasHiddenSession: true, isAnonymous: true }, []],
  [{ intent: "logout" }, Object.keys(RESULTS).map((name) => `clear ${name}`)],
])("decides %j by the token's latest result", (inputs, expected) => {
  expect(changes("latest", inputs)).toEqual(expected);
});

it.each<[Partial<CookieInputs>, string[]]>([
  [{}, ["clear unknown"]],
  [{ wasRefused: true }, ["clear revoked", "clear unknown"]],
  [{ wasRefused: true, elapsedMs: 251 }, []],
])("decides %j by the cookie's result on arrival", (inputs, expected) => {
  expect(changes("presented", inputs)).toEqual(expected);
});

describe.each(Object.entries(WEB_FRAMEWORKS))("in %s", (_name, framework) => {
  it("keeps the cookie of a new login when a slow request is refused", async () => {
    const { browser } = await openSite(framework);
    await browser.logIn();

    const slow = await browser.get("open", {
      handler: async (coatcheck) => {
        await browser.post((other) => other.logout());
        await browser.logIn();
        await coatcheck.require();
      },
    });

    expect([slow.is, slow.cookies, (await browser.get("open")).is]).toEqual([
      "401 revoked",
      [],
      "200 ada",
    ]);
  });

  it("reports no theft if a second host sees a shared old cookie", async () => {
    const id = "an old session id";
    const imported = { name: "sid", idOf: () => id, domain: "shop.example", keep: true };
    const { sessions, clock, browser } = await openSite(framework, { imported });
    const second = new Browser([await startApplication(framework, sessions, { imported, clock })]);
    await sessions.importSession(id, { subject: "ada" });
    const headers = { "x-forwarded-proto": "https" };
    for (const each of [browser, second]) each.store("sid=1");
    expect((await browser.get("open", { headers })).is).toBe("200 ada");
    clock.shiftMs = 120_000;

    expect((await second.get("open", { headers })).is).toBe("200 nobody");
    expect(
      (await second.post((coatcheck) => coatcheck.ensureAnySession(), { headers })).cookies,
    ).toHaveLength(1);

    expect((await browser.get("open", { headers })).is).toBe("200 ada");
  });
});
