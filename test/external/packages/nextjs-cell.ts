import assert from "node:assert/strict";
import { once } from "node:events";
import { existsSync, mkdirSync, writeFileSync } from "node:fs";
import { createServer } from "node:http";
import type { AddressInfo } from "node:net";
import { dirname, join } from "node:path";

import { createSessionClient, type SessionClient } from "@coatcheck/client";
import { startTestAuthority, type TestAuthority } from "@coatcheck/server/testing";
import { type Browser, chromium, type Page } from "playwright-core";

import { codeBlocksOf } from "../../kit/docs/code-blocks.ts";
import { startProcess } from "../../kit/process/child.ts";
import { freePort } from "../../kit/process/free-port.ts";
import { type Cell, RuntimeMissing } from "./cell.ts";
import { documentedLines } from "./documents.ts";
import { type Sandbox, shell } from "./sandbox.ts";

/** Builds the files of docs/sdk/nextjs.md, and uses the application in a browser. */
export const NEXTJS_CELL: Cell = { name: "Next.js 16.5", run };

const INSTALL =
  "npm install next@16.5.3 react@19.3.1 react-dom@19.3.1 typescript@6.0.3 @types/react@19.3.4 @types/node@26.6.13";
const CHROMIUM = process.env["COATCHECK_TEST_CHROMIUM"] ?? "/usr/bin/chromium";

/** The files that the page leaves to the reader, and a page whose action does not redirect. */
const OTHER_FILES = {
  "tsconfig.json": '{ "compilerOptions": { "strict": true, "skipLibCheck": true } }',
  "app/layout.tsx": `export default function Layout({ children }: { children: React.ReactNode }) {
      return <html><body>{children}</body></html>;
    }`,
  "lib/users.ts": `import { sessions } from "./auth";
    export async function isPassword(name: string, password: string) {
      if (password === "reset meanwhile") await fetch(process.env.RESET_URL + name, { method: "POST" });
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

const OPTIONS = `
  cookie: { secure: false },
  csrf: { secrets: ["${"s".repeat(32)}"] },
  rotation: { everyMs: 600_000 },
  imported: { name: "sid", idOf: String },
  tenantId: ({ headers }) => headers.get("x-forwarded-host")!.split(".")[0],
  binding: ({ headers }) => ({ ipAddress: headers.get("x-forwarded-for") }),`;

interface Site {
  readonly authority: TestAuthority;
  readonly sessions: SessionClient;
  readonly browser: Browser;
  readonly baseURL: string;
  readonly cookieName: string;
}

async function run(sandbox: Sandbox): Promise<void> {
  if (!existsSync(CHROMIUM)) throw new RuntimeMissing(`${CHROMIUM} is not installed`);
  const project = await sandbox.project(
    documentedLines("install the SDK"),
    // `npm init` declares CommonJS, unlike create-next-app.
    "npm pkg delete type",
    INSTALL,
  );
  const next = join(project, "node_modules/.bin/next");
  // The first build has the page's own options. The second has `OPTIONS` and proxy.ts.
  for (const hasProxy of [false, true]) {
    await using authority = await startTestAuthority();
    writeApplication(project, authority.address, hasProxy);
    await shell(`NEXT_TELEMETRY_DISABLED=1 '${next}' build >&2`, project);
    await using sessions = createSessionClient({
      target: authority.address,
      credentials: "plaintext",
      tenantId: "acme",
      clientName: "test",
    });
    await using browser = await chromium.launch({ executablePath: CHROMIUM });
    await using resets = createServer((request, response) => {
      const end = response.end.bind(response, "", "utf8", undefined);
      sessions.revokeSubject(request.url?.slice(1) ?? "").then(end, end);
    });
    await once(resets.listen(0, "127.0.0.1"), "listening");
    const resetUrl = `http://127.0.0.1:${(resets.address() as AddressInfo).port}/`;
    const port = String(await freePort());
    const server = startProcess(next, ["start", project, "-H", "127.0.0.1", "-p", port], {
      env: { NEXT_TELEMETRY_DISABLED: "1", RESET_URL: resetUrl },
    });
    const baseURL = `http://acme.localhost:${port}`;
    const cookieName = hasProxy ? "coatcheck-session" : "__Host-session";
    const site = { authority, sessions, browser, baseURL, cookieName };
    try {
      await server.waitForLine(/Ready in/);
      for (const javaScriptEnabled of [true, false]) await checkLogins(site, javaScriptEnabled);
      if (hasProxy) await checkNewTokens(site);
      await checkOutage(site, hasProxy ? 503 : 500);
    } catch (cause) {
      throw new Error(`${(cause as Error).stack}\n${server.stderr}`, { cause });
    } finally {
      await server.kill();
    }
  }
}

function writeApplication(project: string, address: string, hasProxy: boolean): void {
  const files = new Map(Object.entries(OTHER_FILES));
  for (const { code } of codeBlocksOf("docs/sdk/nextjs.md")) {
    const path = /^\/\/ (\S+)\n/.exec(code)?.[1] ?? assert.fail("A block names no file");
    const configured = hasProxy
      ? code.replace("coatcheck(sessions)", `coatcheck(sessions, {${OPTIONS}})`)
      : code;
    files.set(path, configured.replace("127.0.0.1:7443", address));
  }
  if (!hasProxy) files.delete("proxy.ts");
  for (const [path, code] of files) {
    mkdirSync(dirname(join(project, path)), { recursive: true });
    writeFileSync(join(project, path), code);
  }
}

async function checkLogins(site: Site, javaScriptEnabled: boolean): Promise<void> {
  const { browser, baseURL, sessions, cookieName } = site;
  const page = await browser.newPage({ baseURL, javaScriptEnabled });
  page.setDefaultTimeout(120_000);
  async function logIn(password: string): Promise<void> {
    await page.waitForLoadState("networkidle");
    await page.fill("[name=name]", "ada");
    await page.fill("[name=password]", password);
    await page.click("button");
  }

  await page.goto("/");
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
  assert.deepEqual(await page.context().cookies(), []);
  for (const user of ["ada", "bob"]) assert.deepEqual((await sessions.list(user)).sessions, []);
}

async function checkNewTokens({ browser, baseURL, sessions, cookieName }: Site): Promise<void> {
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

async function checkOutage(site: Site, status: number): Promise<void> {
  const { token } = await site.sessions.create({ subject: "ada" });
  const url = new URL(site.baseURL);
  const headers = { cookie: `${site.cookieName}=${token.reveal()}`, "x-forwarded-host": url.host };
  site.authority.startOutage();

  const response = await fetch(`http://127.0.0.1:${url.port}`, { headers, redirect: "manual" });

  assert.deepEqual([response.status, response.headers.getSetCookie()], [status, []]);
}

async function cookieOf(page: Page, name: string) {
  return (await page.context().cookies()).find((cookie) => cookie.name === name);
}
