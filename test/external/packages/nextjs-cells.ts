// Builds the files of docs/sdk/nextjs.md, and uses the application in a browser.

import assert from "node:assert/strict";
import { once } from "node:events";
import { createServer } from "node:http";
import type { AddressInfo } from "node:net";
import { setTimeout as sleep } from "node:timers/promises";

import type { Browser, Page } from "playwright-core";

import { eventually } from "../../kit/time/eventually.ts";
import type { Cell } from "./cell.ts";
import { filesOf, launchBrowser, recipeCell, type Site } from "./recipe.ts";

interface Variant {
  /** Adds proxy.ts and `OPTIONS`. */
  readonly hasProxy: boolean;
  readonly cacheComponents: boolean;
}

interface NextSite extends Site, Variant {
  readonly browser: Browser;
  readonly baseURL: string;
  readonly cookieName: string;
}

/** The files that the page leaves to the reader, and a page whose action does not redirect. */
const OTHER_FILES = {
  "tsconfig.json": '{ "compilerOptions": { "strict": true, "skipLibCheck": true } }',
  "app/api/me/route.ts": `import { auth } from "../../../lib/auth";
    export const GET = auth.wrap(async (_request, coatcheck) => new Response((await coatcheck.require()).subject));`,
  "lib/users.ts": `import { readFile } from "node:fs/promises";
    import { sessions } from "./auth";
    export async function isPassword(name: string, password: string) {
      if (password === "reset meanwhile") await fetch((await readFile("reset-url.txt", "utf8")) + name, { method: "POST" });
      if (password === "own reset") await sessions.revokeSubject(name);
      return password !== "wrong";
    }`,
  "app/switch/page.tsx": `import { readSession, withSession } from "../../lib/auth";
    export default async function Switch() {
      const coatcheck = await readSession();
      const call = { csrfToken: coatcheck.csrfToken() };
      async function act() {
        "use server";
        await withSession((coatcheck) => coatcheck.login({ subject: "bob" }), call);
      }
      return <form action={act}><p>As {coatcheck.session?.subject}</p><button>Switch</button></form>;
    }`,
};

const PLAIN_LAYOUT = `export default function Layout({ children }: { children: React.ReactNode }) {
  return <html><body>{children}</body></html>;
}`;

/** The data of the page's cached function, and a page that tries to cache the session itself. */
const CACHING_FILES = {
  "lib/orders.ts": `export async function loadOrders(tenantId: string, subject: string) {
      return \`Orders of \${subject} at \${tenantId}, load \${crypto.randomUUID()}\`;
    }`,
  "app/cached/page.tsx": `import { readSession } from "../../lib/auth";
    async function subject() {
      "use cache: private";
      return (await readSession()).session?.subject;
    }
    export default async function Cached() {
      await readSession();
      return <p>{\`Cached \${await subject()}\`}</p>;
    }`,
};

const OPTIONS = `
  cookie: { secure: false },
  csrf: { secrets: ["${"s".repeat(32)}"] },
  rotation: { everyMs: 600_000 },
  imported: { name: "sid", idOf: String },
  tenantId: ({ headers }) => headers.get("x-forwarded-host")!.split(".")[0],
  binding: ({ headers }) => ({ ipAddress: headers.get("x-forwarded-for") }),`;

export const NEXTJS_CELLS: readonly Cell[] = [false, true].flatMap((cacheComponents) =>
  [false, true].map((hasProxy) => nextCell({ hasProxy, cacheComponents })),
);

function nextCell(variant: Variant): Cell {
  const { hasProxy, cacheComponents } = variant;
  return recipeCell({
    name: `Next.js${cacheComponents ? ", cacheComponents" : ""}${hasProxy ? ", proxy.ts" : ""}`,
    framework: "next",
    packages: ["next", "react", "react-dom", "@types/react"],
    // Like create-next-app, this declares no module type.
    setUp: "npm pkg delete type",
    files: () => filesFor(variant),
    build: "node_modules/.bin/next build",
    start: 'node_modules/.bin/next start -H "$HOST"',
    exitCode: 143,
    check: (site) => check(site, variant),
  });
}

function filesFor({ hasProxy, cacheComponents }: Variant): Record<string, string> {
  const files: Record<string, string> = { ...filesOf("nextjs.md"), ...OTHER_FILES };
  function edit(path: string, old: string, text: string): void {
    const code = files[path] ?? "";
    assert(code.includes(old), `${path} lacks ${old}`);
    files[path] = code.replace(old, text);
  }
  if (hasProxy) edit("lib/auth.ts", "coatcheck(sessions)", `coatcheck(sessions, {${OPTIONS}})`);
  else delete files["proxy.ts"];
  if (cacheComponents) {
    edit("next.config.mjs", "{", "{ cacheComponents: true, partialPrefetching: true,");
    return { ...files, ...CACHING_FILES };
  }
  delete files["app/orders/page.tsx"];
  return { ...files, "app/layout.tsx": PLAIN_LAYOUT };
}

async function check(started: Site, variant: Variant): Promise<void> {
  const { hasProxy, cacheComponents } = variant;
  await using browser = await launchBrowser();
  await using resets = createServer((request, response) => {
    const end = response.end.bind(response, "", "utf8", undefined);
    started.sessions.revokeSubject(request.url?.slice(1) ?? "").then(end, end);
  });
  await once(resets.listen(0, "127.0.0.1"), "listening");
  started.write({ "reset-url.txt": `http://127.0.0.1:${(resets.address() as AddressInfo).port}/` });
  const baseURL = started.url.replace("127.0.0.1", "acme.localhost");
  const cookieName = hasProxy ? "coatcheck-session" : "__Host-session";
  const site = { ...started, ...variant, browser, baseURL, cookieName };

  for (const javaScriptEnabled of [true, false]) await checkLogins(site, javaScriptEnabled);
  if (hasProxy) await checkNewTokens(site);
  await checkIsolation(site, ["/", "/api/me", ...(cacheComponents ? ["/orders"] : [])]);
  if (cacheComponents) await checkCachedFunctions(site);
  const pageStatus = cacheComponents ? 200 : 500;
  await checkOutage(site, hasProxy ? 503 : pageStatus);
}

async function checkLogins(site: NextSite, javaScriptEnabled: boolean): Promise<void> {
  const { browser, baseURL, sessions, cookieName } = site;
  const page = await browser.newPage({ baseURL, javaScriptEnabled });
  page.setDefaultTimeout(120_000);
  async function logIn(password: string): Promise<void> {
    await page.waitForLoadState("networkidle");
    await page.fill("[name=name]", "ada");
    await page.fill("[name=password]", password);
    await page.click("button");
  }

  // With `cacheComponents`, a page's redirect needs JavaScript.
  await page.goto(site.cacheComponents && !javaScriptEnabled ? "/login" : "/");
  await logIn("wrong");
  await page.waitForURL("/login?failed");
  await logIn("reset meanwhile");
  await page.waitForURL("/login");
  assert.deepEqual(await page.context().cookies(), []);

  await logIn("own reset");
  await page.getByRole("heading", { name: "Hello, ada" }).waitFor();
  const { httpOnly, sameSite, expires = 0 } = (await cookieOf(page, cookieName)) ?? {};
  assert.deepEqual([httpOnly, sameSite, expires > 0], [true, "Lax", true]);

  await page.goto("/switch", { waitUntil: "networkidle" });
  const switched = page.waitForResponse((response) => response.request().method() === "POST");
  await page.click("button");
  assert.match((await switched).headers()["cache-control"] ?? "", /no-store/);
  await page.getByText("As bob").waitFor();

  const home = await page.goto("/", { waitUntil: "networkidle" });
  assert.match(home?.headers()["cache-control"] ?? "", /no-store/);
  await page.getByText("Log out").click();
  await page.waitForURL("/login");
  await page.getByRole("button", { name: "Log in" }).waitFor();
  assert.equal(await page.locator("h1").count(), 0, "The user's page is hidden, but not gone");
  assert.deepEqual(await page.context().cookies(), []);
  for (const user of ["ada", "bob"]) assert.deepEqual((await sessions.list(user)).sessions, []);
}

async function checkNewTokens({ browser, baseURL, sessions, cookieName }: NextSite): Promise<void> {
  const page = await browser.newPage({ baseURL });
  page.setDefaultTimeout(120_000);
  await sessions.importSession("an-id-of-the-old-store", { subject: "eve" });
  await page.context().addCookies([{ name: "sid", value: "an-id-of-the-old-store", url: baseURL }]);

  await page.goto("/");
  await page.getByRole("heading", { name: "Hello, eve" }).waitFor();
  assert.equal(await cookieOf(page, "sid"), undefined);

  const { token } = await sessions.create({ subject: "eve" });
  const rotation = await sessions.rotate(token, { trigger: "periodic" });
  assert(rotation.kind === "rotated");
  await page.context().addCookies([{ name: cookieName, value: token.reveal(), url: baseURL }]);
  await page.goto("/");
  await page.getByRole("heading", { name: "Hello, eve" }).waitFor();
  assert.equal((await cookieOf(page, cookieName))?.value, rotation.token.reveal());
}

/** Alternates between users, a revoked user and a guest, so that a shared cache would show. */
async function checkIsolation(site: NextSite, paths: readonly string[]): Promise<void> {
  const { sessions } = site;
  const grace = await visitorOf(site, "grace-hopper");
  const linus = await visitorOf(site, "linus-pauling");
  async function namesFor(visit: Visitor): Promise<string[][]> {
    const names = [];
    for (const path of paths) {
      const response = await visit(path);
      assert.match(response.headers.get("cache-control") ?? "", /no-store/, path);
      names.push([...new Set((await response.text()).match(/grace-hopper|linus-pauling/g))]);
    }
    return names;
  }
  function only(...names: string[]): string[][] {
    return paths.map(() => names);
  }

  assert.deepEqual(await namesFor(grace), only("grace-hopper"));
  assert.deepEqual(await namesFor(linus), only("linus-pauling"));
  assert.deepEqual(await namesFor(await visitorOf(site)), only());
  assert.deepEqual(await namesFor(grace), only("grace-hopper"));
  await sleep((await sessions.revokeSubject("grace-hopper")).effectiveWithinMs);
  assert.deepEqual(await namesFor(grace), only());
}

async function checkCachedFunctions(site: NextSite): Promise<void> {
  const visit = await visitorOf(site, "ada");
  async function load(): Promise<string | undefined> {
    return /Orders of ada at acme, load [\w-]+/.exec(await (await visit("/orders")).text())?.[0];
  }

  assert.equal(await load(), (await load()) ?? "no orders", "The orders must be cached");
  assert.doesNotMatch(await (await visit("/cached")).text(), /Cached ada/);
  await eventually(() => /connection\(\).*use cache: private/.test(site.server.stderr));
}

async function checkOutage(site: NextSite, status: number): Promise<void> {
  const visit = await visitorOf(site, "ada");
  site.authority.startOutage();

  const response = await visit("/");

  assert.doesNotMatch(await response.text(), /Hello|NEXT_REDIRECT/);
  assert.deepEqual([response.status, response.headers.getSetCookie()], [status, []]);
}

type Visitor = (path: string) => Promise<Response>;

/** Returns a function that requests pages as a new session of `subject`, or as a guest. */
async function visitorOf(site: NextSite, subject?: string): Promise<Visitor> {
  const headers = new Headers({ "x-forwarded-host": new URL(site.baseURL).host });
  if (subject !== undefined) {
    const { token } = await site.sessions.create({ subject });
    headers.set("cookie", `${site.cookieName}=${token.reveal()}`);
  }
  return (path) => fetch(site.url + path, { headers, redirect: "manual" });
}

async function cookieOf(page: Page, name: string) {
  return (await page.context().cookies()).find((cookie) => cookie.name === name);
}
