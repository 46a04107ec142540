// Runs the manual's `handle` hook. SvelteKit is no dependency, so this stands in for version 2.70.

import * as fetchAdapter from "@coatcheck/client/fetch";
import { expect, it } from "vitest";

import { onNode } from "./frameworks/http.ts";
import { recipe, runModule } from "./manual.ts";
import { openSite } from "./site.ts";

type Route = (coatcheck: fetchAdapter.RequestSession) => Promise<unknown>;

class Redirect {
  readonly status: number;
  readonly location: string;

  constructor(status: number, location: string) {
    this.status = status;
    this.location = location;
  }
}

function redirect(status: number, location: string): never {
  // oxlint-disable-next-line typescript/only-throw-error -- As SvelteKit does
  throw new Redirect(status, location);
}

async function start() {
  const { sessions } = await openSite(onNode);
  const modules: Record<string, unknown> = {
    "@coatcheck/client/fetch": fetchAdapter,
    "@sveltejs/kit": { redirect },
    "$app/environment": { building: false },
    "$lib/server/sessions": { sessions },
  };
  const { handle } = (await runModule(recipe("src/hooks.server.ts", "sveltekit.md"), {
    require: (name: string) => modules[name],
  })) as { handle: (input: object) => Promise<Response> };

  async function respond(id: string, cookie = "", route?: Route): Promise<Response> {
    const locals = {} as { coatcheck: fetchAdapter.RequestSession };
    const request = new Request("https://shop.example/", { headers: { cookie } });
    const event = { request, locals, route: { id }, getClientAddress: () => "203.0.113.7" };
    async function resolve() {
      await route?.(locals.coatcheck);
      return new Response(locals.coatcheck.session?.subject);
    }
    return await handle({ event, resolve }).catch((thrown: unknown) => {
      if (!(thrown instanceof Redirect)) throw thrown;
      return new Response(null, { status: thrown.status, headers: { location: thrown.location } });
    });
  }
  const login = await respond("/login", "", (coatcheck) => coatcheck.login({ subject: "ada" }));
  return { sessions, respond, cookie: login.headers.get("set-cookie")?.split(";")[0] ?? "" };
}

it("serves a private route to a user, whose session records the address", async () => {
  const { sessions, respond, cookie } = await start();

  expect(await (await respond("/(private)/orders", cookie)).text()).toBe("ada");
  expect((await sessions.list("ada")).sessions).toMatchObject([
    { device: { ipAddress: "203.0.113.7" } },
  ]);
});

it("redirects a browser without a cookie, with a forgotten one or after a logout", async () => {
  const { respond, cookie } = await start();
  // Another authority's token is well-formed and unknown.
  const forgotten = (await start()).cookie;
  await respond("/logout", cookie, (coatcheck) => coatcheck.logout());

  for (const presented of ["", forgotten, cookie]) {
    const { status, headers } = await respond("/(private)/orders", presented);
    expect([status, headers.get("location")]).toEqual([303, "/login"]);
  }
});
