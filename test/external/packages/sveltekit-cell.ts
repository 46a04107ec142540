// Builds the files of docs/sdk/sveltekit.md, and uses the application in a browser.

import assert from "node:assert/strict";

import { createSessionClient } from "@coatcheck/client";
import { startTestAuthority } from "@coatcheck/server/testing";
import type { Browser } from "playwright-core";

import { filesOf, launchBrowser, recipeCell, type Site } from "./recipe.ts";

/** The files that the page leaves to the reader. */
const OTHER_FILES = {
  "vite.config.js": `import adapter from "@sveltejs/adapter-node";
    import { sveltekit } from "@sveltejs/kit/vite";
    export default { plugins: [sveltekit({ adapter: adapter() })] };`,
  "tsconfig.json": `{ "extends": "$app/tsconfig", "include": ["src"],
    "compilerOptions": { "strict": true, "types": ["$app/types", "node"] } }`,
  "src/app.html":
    "<html><head>%sveltekit.head%</head><body><div>%sveltekit.body%</div></body></html>",
  "src/lib/server/users.ts": `export async function isPassword(_name: string, password: string) {
      return password !== "wrong";
    }`,
  "src/routes/about/+page.ts": "export const prerender = true;",
  "src/routes/about/+page.svelte": "About",
  "src/routes/login/+page.svelte": `<script>import { enhance } from "$app/forms";</script>
    <form method="POST" action="?/logIn" use:enhance>
      <input name="name" /><input name="password" /><button>Log in</button>
    </form>`,
  "src/routes/(private)/+page.server.ts": `import type { ServerLoad } from "@sveltejs/kit";
    export const load: ServerLoad = ({ locals }) => ({ subject: locals.coatcheck.session?.subject });`,
  "src/routes/(private)/+page.svelte": `<script>import { enhance } from "$app/forms"; let { data } = $props();</script>
    <h1>Hello, {data.subject}</h1>
    <form method="POST" action="/login?/logOut" use:enhance><button>Log out</button></form>`,
  "src/routes/feed/+server.ts": `import type { RequestHandler } from "@sveltejs/kit";
    export const GET: RequestHandler = async ({ locals }) => {
      await locals.coatcheck.require();
      const body = new ReadableStream({ start: (events) => events.enqueue(Buffer.from("data: open\\n\\n")) });
      return new Response(body, { headers: { "content-type": "text/event-stream" } });
    };`,
};

export const SVELTEKIT_CELL = recipeCell({
  name: "SvelteKit",
  framework: "@sveltejs/kit",
  packages: [
    "@sveltejs/kit",
    "@sveltejs/adapter-node",
    "@sveltejs/vite-plugin-svelte",
    "svelte",
    "vite",
  ],
  setUp: "npm pkg set type=module 'imports.#lib/*=./src/lib/*'",
  files: () => ({ ...filesOf("sveltekit.md"), ...OTHER_FILES }),
  build: "node_modules/.bin/vite build && node_modules/.bin/tsc --noEmit",
  start: "node build",
  async check(site) {
    await using browser = await launchBrowser();
    for (const javaScriptEnabled of [true, false])
      await checkLogins(site, browser, javaScriptEnabled);
    await checkRefusals(site);
    await checkOutage(site);
  },
});

async function checkLogins(
  site: Site,
  browser: Browser,
  javaScriptEnabled: boolean,
): Promise<void> {
  const page = await browser.newPage({ baseURL: site.url, javaScriptEnabled });
  page.setDefaultTimeout(120_000);
  async function logIn(password: string): Promise<void> {
    await page.goto("/", { waitUntil: "networkidle" });
    await page.fill("[name=name]", "ada");
    await page.fill("[name=password]", password);
    const posted = page.waitForResponse((response) => response.request().method() === "POST");
    await page.click("button");
    await posted;
  }

  await logIn("wrong");
  assert.deepEqual(await page.context().cookies(), []);

  await logIn("right");
  await page.getByRole("heading", { name: "Hello, ada" }).waitFor();
  const { sessions } = await site.sessions.list("ada");
  assert.deepEqual(
    sessions.map(({ device }) => device.ipAddress),
    ["127.0.0.1"],
  );

  const home = await page.goto("/", { waitUntil: "networkidle" });
  assert.match(home?.headers()["cache-control"] ?? "", /no-store/);
  await page.getByText("Log out").click();
  await page.waitForURL("/login");
  assert.deepEqual(await page.context().cookies(), []);
  assert.deepEqual((await site.sessions.list("ada")).sessions, []);
}

/** A revocation ends an event stream. Then that cookie is refused, like an unknown one or none. */
async function checkRefusals(site: Site): Promise<void> {
  const token = (await site.sessions.create({ subject: "ada" })).token.reveal();
  const feed = await get(site, "/feed", token);

  await site.sessions.revokeSubject("ada");

  assert.equal(await feed.text(), "data: open\n\n");
  for (const presented of [token, await unknownToken(), undefined]) {
    const { status, headers } = await get(site, "/", presented);
    assert.deepEqual([status, headers.get("location")], [303, "/login"]);
    assert.equal((await get(site, "/feed", presented)).status, 401);
  }
}

async function checkOutage(site: Site): Promise<void> {
  const { token } = await site.sessions.create({ subject: "ada" });
  site.authority.startOutage();

  const { status, headers } = await get(site, "/", token.reveal());

  assert.deepEqual([status, headers.getSetCookie()], [503, []]);
}

/** Returns a well-formed token of another authority. */
async function unknownToken(): Promise<string> {
  await using authority = await startTestAuthority();
  await using sessions = createSessionClient({
    target: authority.address,
    credentials: "plaintext",
    tenantId: "acme",
    clientName: "test",
  });
  return (await sessions.create({ subject: "ada" })).token.reveal();
}

async function get({ url }: Site, path: string, token?: string): Promise<Response> {
  const headers = token === undefined ? {} : { cookie: `__Host-session=${token}` };
  const signal = AbortSignal.timeout(120_000);
  return await fetch(url + path, { headers, redirect: "manual", signal });
}
