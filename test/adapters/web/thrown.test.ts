// Frameworks such as Next.js let a handler respond by throwing.

import { coatcheck, type FetchOptions, type RequestSession } from "@coatcheck/client/fetch";
import { HTTPException } from "hono/http-exception";
import { describe, expect, it, onTestFinished, vi } from "vitest";

import { onNode } from "./frameworks/http.ts";
import { openSite } from "./site.ts";

type Action = (session: RequestSession) => Promise<unknown>;

/** The errors have the digests that Next.js 14 to 16 give them. */
function nextError(digest: string): Error {
  return Object.assign(new Error(digest), { digest });
}

const REDIRECT = nextError("NEXT_REDIRECT;replace;/cart?a=1;b=2;307;");

/** The values of other frameworks, as of SvelteKit 3 and React Router 7. */
const FOREIGN = [
  { thrown: { status: 303, location: "/login" }, status: 303, location: "/login", body: "" },
  { thrown: { status: 404, body: { message: "No" } }, status: 404, body: '{"message":"No"}' },
  {
    thrown: { type: "DataWithResponseInit", data: 1, init: { status: 410 } },
    status: 410,
    body: "1",
  },
  { thrown: new HTTPException(418, { message: "Tea" }), status: 418, body: "Tea" },
];

const FETCHED = await fetch("data:,private");
const USED = new Response("read");
await USED.text();

const update: Action = (session) => session.update({ set: { cart: "7" } });
const login: Action = (session) => session.login({ subject: "bob" });

/** Calls a wrapped handler that acts for a logged-in user, and then throws. */
async function actAndThrow(act: Action, thrown: unknown, options?: FetchOptions) {
  const { sessions } = await openSite(onNode);
  const { token } = await sessions.create({ subject: "ada" });
  const route = coatcheck(sessions, options).wrap(async (_request, session) => {
    await act(session);
    throw thrown;
  });
  const headers = { cookie: `__Host-session=${token.reveal()}` };
  return await route(new Request("https://shop.example/", { headers }));
}

describe("a value that a wrapped handler throws", () => {
  it.for([REDIRECT, new Response(), new Error("failed"), "a string"])(
    "reaches the framework after update(): %s",
    async (thrown) => {
      await expect(actAndThrow(update, thrown)).rejects.toBe(thrown);
    },
  );

  it("goes to onError only if a cookie other than the version has changed", async () => {
    const options = { onError: () => new Response("onError") };
    const both: Action = (session) => login(session).then(() => update(session));

    await expect(actAndThrow(update, REDIRECT, options)).rejects.toBe(REDIRECT);
    const response = await actAndThrow(both, REDIRECT, options);

    expect(await response.text()).toBe("onError");
    expect(response.headers.getSetCookie()).toHaveLength(2);
  });

  describe.for<[string, Action]>([
    ["login", login],
    ["rotate", (session) => session.rotate({ trigger: "privilege-change" })],
    ["logout", (session) => session.logout()],
  ])("after %s()", ([, act]) => {
    it.for([
      { thrown: REDIRECT, status: 307, location: "/cart?a=1;b=2" },
      { thrown: nextError("NEXT_HTTP_ERROR_FALLBACK;404"), status: 404, location: null },
      { thrown: nextError("NEXT_NOT_FOUND"), status: 404, location: null },
      {
        thrown: Response.redirect("https://a.example/", 303),
        status: 303,
        location: "https://a.example/",
      },
    ])("is sent as a $status with the cookie", async ({ thrown, status, location }) => {
      const response = await actAndThrow(act, thrown);

      expect([response.status, response.headers.get("location")]).toEqual([status, location]);
      expect(response.headers.get("set-cookie")).toMatch(/^__Host-session=/);
    });
  });

  it.for(FOREIGN)("is sent as a $status with a login's cookie", async (expected) => {
    const response = await actAndThrow(login, expected.thrown);

    const { status, headers } = response;
    expect([status, headers.get("location") ?? undefined, await response.text()]).toEqual([
      expected.status,
      expected.location,
      expected.body,
    ]);
    expect(headers.get("set-cookie")).toMatch(/^__Host-session=cc1_/);
  });

  it("reaches the framework if the response would only clear or repair cookies", async () => {
    const { sessions } = await openSite(onNode);
    const forgotten = await (await openSite(onNode)).sessions.create({ subject: "ada" });
    const auth = coatcheck(sessions, { csrf: { secrets: ["s".repeat(32)] } });

    for (const thrown of [...FOREIGN.map((each) => each.thrown), new Error("failed"), FETCHED]) {
      const route = auth.wrap(async ({ url }, session) => {
        if (url.endsWith("/logout")) await session.logout();
        throw thrown as unknown;
      });
      const live = await sessions.create({ subject: "ada" });
      const cases = { unknown: forgotten, "no-csrf-cookie": live, logout: live };
      for (const [path, { token }] of Object.entries(cases)) {
        const headers = { cookie: `__Host-session=${token.reveal()}` };
        const request = new Request(`https://shop.example/${path}`, { headers });
        await expect(route(request), path).rejects.toBe(thrown);
      }
    }
  });

  it("still goes to onError after a logout", async () => {
    const options = { onError: () => new Response("onError") };

    const response = await actAndThrow((session) => session.logout(), "failed", options);

    expect(await response.text()).toBe("onError");
    expect(response.headers.get("set-cookie")).toMatch(/^__Host-session=; Max-Age=0/);
  });

  it.for([
    { status: 303, location: "/🧥" },
    { status: 502, body: { message: "another server's" }, headers: {} },
    Object.assign(new Error("failed"), { status: 502, body: { message: "another server's" } }),
    nextError("NEXT_REDIRECT;replace;/🧥;307;"),
    nextError("2843"),
    null,
    Response.error(),
    FETCHED,
    USED,
  ])(
    "is logged, and causes a 500 with the cookie, if it is no usable response: %s",
    async (thrown) => {
      const logged = vi.spyOn(console, "error").mockReturnValue();
      onTestFinished(() => {
        logged.mockRestore();
      });

      const { status, headers } = await actAndThrow(login, thrown);

      expect([status, logged.mock.calls]).toEqual([500, [[thrown]]]);
      expect(headers.get("set-cookie")).toMatch(/^__Host-session=cc1_/);
    },
  );
});
