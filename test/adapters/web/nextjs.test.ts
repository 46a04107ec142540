// `npm run suite -- packages Next.js` uses the real Next.js. This stands in for `next/headers`.

import { coatcheck, type FetchOptions, type LoginOptions } from "@coatcheck/client/fetch";
import { ManualClock, startTestAuthority } from "@coatcheck/server/testing";
import { describe, expect, it, vi } from "vitest";

import { asAnotherCaller } from "../../kit/clients/another-caller.ts";
import { deployment } from "../../kit/deployment/vitest.ts";
import { connect } from "./site.ts";

async function start(options: FetchOptions = {}) {
  const clock = new ManualClock();
  const policies = { bound: { binding: { ipAddress: "enforce" } } } as const;
  const authority = deployment.use(await startTestAuthority({ clock, policies }));
  const sessions = connect(authority.address, clock);
  const headers = new Headers({ host: "shop.example", "x-forwarded-proto": "https" });
  const jar = new Map<string, string>();
  const set = vi.fn((name: string, value: string) => jar.set(name, value));
  const next = coatcheck(sessions, { clock, ...options }).forNext({
    headers: () => Promise.resolve(headers),
    cookies: () => ({ set, getAll: () => [...jar].map(([name, value]) => ({ name, value })) }),
  });
  return {
    ...{ ...next, authority, clock, sessions, headers, jar, set },
    logIn: (login?: Partial<LoginOptions>) =>
      next.withSession((action) => action.login({ subject: "ada", ...login })),
    subject: async () => (await next.readSession()).session?.subject,
  };
}

describe("a server action", () => {
  it.for([
    ["__Host-session", {}, { secure: true }],
    ["coatcheck-session", { secure: false }, {}],
    ["__Secure-session", { domain: "shop.example" }, { secure: true, domain: "shop.example" }],
  ] as const)("logs in and out with the cookie %s", async ([name, cookie, scope]) => {
    const { logIn, subject, withSession, set, headers } = await start({ cookie });
    const attributes = { path: "/", httpOnly: true, sameSite: "lax", ...scope };
    headers.set("cookie", `${name}=outdated`);

    const { token } = await logIn();
    expect(await subject()).toBe("ada");
    await withSession((action) => action.logout());

    expect(await subject()).toBeUndefined();
    expect(set.mock.calls).toEqual([
      [name, token.reveal(), { ...attributes, maxAge: 43_200 }],
      [name, "", { ...attributes, maxAge: 0 }],
    ]);
  });

  it("sets its cookies if it throws, as redirect() does", async () => {
    const { withSession, jar } = await start();
    const redirect = new Error("NEXT_REDIRECT");

    const acting = withSession(async (action) => {
      await action.login({ subject: "ada" });
      await action.update({ set: { theme: "dark" } });
      throw redirect;
    });

    await expect(acting).rejects.toBe(redirect);
    expect([...jar.keys()].sort()).toEqual(["__Host-session", "__Host-session-version"]);
  });

  it("needs its own origin and the CSRF token, unlike a component", async () => {
    const site = await start({ csrf: { secrets: ["s".repeat(32)] } });
    await site.logIn();
    const csrfToken = (await site.readSession()).csrfToken();
    const body = vi.fn();

    for (const wrong of [undefined, null, "a.b", "a\n€", new Blob([])]) {
      const acting = site.withSession(body, { csrfToken: wrong });
      await expect(acting).rejects.toMatchObject({ code: "csrf-token" });
    }
    await site.withSession(body, { csrfToken });
    site.headers.set("sec-fetch-site", "cross-site");

    await expect(site.withSession(body, { csrfToken })).rejects.toThrow("another site");
    expect(body).toHaveBeenCalledOnce();
    expect(await site.subject()).toBe("ada");
  });

  it("is selected by guardLogin through its path", async () => {
    const { withSession, logIn, sessions } = await start({
      guardLogin: ({ url }) => url === "https://shop.example/login",
    });
    await expect(logIn()).rejects.toThrow("guardLogin does not select");

    const acting = withSession(
      async (action) => {
        await asAnotherCaller(() => sessions.revokeSubject("ada"));
        await action.login({ subject: "ada" });
      },
      { path: "/login" },
    );

    await expect(acting).rejects.toMatchObject({ code: "revoked" });
  });
});

describe("a server component", () => {
  it("issues no token", async () => {
    const site = await start({ rotation: { everyMs: 60_000, when: () => true } });
    const { token } = await site.logIn();
    await site.subject();
    await site.clock.advance(120_000);

    await expect((await site.readSession()).login({ subject: "bob" })).rejects.toThrow("cookie");

    expect(await site.sessions.validate(token)).toMatchObject({ superseded: false });
    expect(site.set).toHaveBeenCalledOnce();
  });

  it("leaves an imported cookie for an action to exchange", async () => {
    const site = await start({ imported: { name: "sid", idOf: String } });
    await site.sessions.importSession("an id; of the old store", { subject: "ada" });
    site.jar.set("sid", "an id; of the old store");
    expect(await site.subject()).toBeUndefined();
    await site.clock.advance(600_000);

    await site.withSession((action) => action.require());

    expect(await site.subject()).toBe("ada");
    const cleared = site.set.mock.calls.findLast(([name]) => name === "sid");
    expect(cleared).toEqual(["sid", "", { maxAge: 0, path: "/", secure: true }]);
  });

  it("checks the binding and the tenant", async () => {
    const { logIn, subject, readSession, headers } = await start({
      binding: (request) => ({ ipAddress: request.headers.get("x-forwarded-for") }),
      tenantId: ({ url }) => new URL(url).hostname.replace("shop.example", "acme"),
    });
    headers.set("x-forwarded-for", "203.0.113.7");
    await logIn({ policy: "bound" });
    expect(await subject()).toBe("ada");

    headers.set("x-forwarded-for", "198.51.100.7");
    expect((await readSession()).validation).toMatchObject({ outcome: "binding-mismatch" });
    headers.set("host", "globex");
    await expect(readSession()).rejects.toThrow(/tenant/);
  });
});

it.for([
  [{}, 503],
  [{ whenUnavailable: "continue" }, "unavailable"],
  [{ maxStaleOnErrorMs: 300_000 }, "stale"],
] as const)("an outage is no logout with the options %j", async ([options, expected]) => {
  const site = await start(options);
  await site.logIn();
  await site.clock.advance(1_000);
  await site.subject();
  site.authority.startOutage();
  await site.clock.advance(60_000);

  const result = await site.readSession().then(
    ({ validation }) => validation.kind,
    (refusal: unknown) => (refusal as { status: number }).status,
  );

  expect(result).toBe(expected);
  await expect(site.withSession((action) => action.logout())).rejects.toHaveProperty("status", 503);
  expect(site.set).toHaveBeenCalledOnce();
});
