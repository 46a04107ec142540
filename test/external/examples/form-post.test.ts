import { relayFormPost } from "@coatcheck/client/express";
import { session } from "@coatcheck/client/express-session";
import express from "express";
import { type Browser, chromium } from "playwright-core";
import { afterAll, beforeAll, describe, expect, it, onTestFinished } from "vitest";

import { CALLBACK_SERVERS } from "../../adapters/web/frameworks/callbacks.ts";
import { serve as listen } from "../../adapters/web/frameworks/framework.ts";
import { onNode } from "../../adapters/web/frameworks/http.ts";
import { openSite } from "../../adapters/web/site.ts";
import { serve } from "./two-shops.ts";

const STATE = `"><script>alert(1)</script> ä&amp;+'`;

let browser: Browser;

beforeAll(async () => {
  browser = await chromium.launch({
    executablePath: process.env["COATCHECK_TEST_CHROMIUM"] ?? "/usr/bin/chromium",
  });
});

afterAll(() => browser.close());

/** Serves a provider's last page on 127.0.0.1, which is another site than localhost. */
async function startProvider(callback: string): Promise<string> {
  const state = STATE.replaceAll("&", "&amp;").replaceAll('"', "&quot;");
  const port = await serve((request, response) => {
    response.setHeader("content-type", "text/html; charset=utf-8");
    response.end(`<form method="post" action="${callback}">
      <input name="code" value="${request.url?.slice(1) ?? ""}"><input name="state" value="${state}">
      <input name="submit" value="1"><button>Allow</button></form>`);
  });
  return `http://127.0.0.1:${port}`;
}

describe.for(Object.entries(CALLBACK_SERVERS))("a form_post callback in %s", ([, start]) => {
  it("keeps the visitor's cart and ends the earlier session", async () => {
    const { sessions } = await openSite(onNode);
    const server = await start(sessions, async (coatcheck, { code = "", state }) => {
      if (code === "visit") await coatcheck.ensureAnySession({ attributes: { cart: "coat" } });
      else await coatcheck.login({ subject: code });
      return `done ${JSON.stringify([coatcheck.anySession?.attributes.get("cart"), state])}`;
    });
    const { port, close } = await listen(server);
    onTestFinished(close);
    const provider = await startProvider(`http://localhost:${port}/callback?from=provider`);
    const tab = await browser.newPage();
    onTestFinished(() => tab.close());
    async function postCallback(code: string): Promise<unknown> {
      await tab.goto(`${provider}/${code}`);
      await tab.getByRole("button").click();
      return JSON.parse((await tab.getByText(/^done /).innerText()).slice("done ".length));
    }
    await postCallback("visit");

    expect(await postCallback("ada")).toEqual(["coat", STATE]);
    expect((await sessions.list("ada")).sessions).toHaveLength(1);
    expect(await postCallback("bob")).toEqual([null, STATE]);
    expect((await sessions.list("ada")).sessions).toEqual([]);
    expect(tab.url()).toBe(`http://localhost:${port}/callback?from=provider`);
  });
});

it("brings req.session to a form_post callback behind the replacement for express-session", async () => {
  const { sessions } = await openSite(onNode);
  const app = express();
  app.post("/callback", relayFormPost);
  app.use(
    express.urlencoded(),
    session(sessions, {
      subject: "passport",
      policy: "default",
      cookie: { secure: true, sameSite: "lax" },
    }),
  );
  app.all("/:page", (request, response) => {
    if (request.params.page === "shop") Object.assign(request.session, { cart: "coat" });
    response
      .type("text")
      .send(`${request.params.page}: ${String(Reflect.get(request.session, "cart"))}`);
  });
  const origin = `http://localhost:${await serve(app)}`;
  const tab = await browser.newPage();
  onTestFinished(() => tab.close());
  await tab.goto(`${origin}/shop`);
  await tab.goto(`${await startProvider(`${origin}/callback`)}/ada`);

  await tab.getByRole("button").click();

  expect(await tab.getByText(/^callback: /).innerText()).toBe("callback: coat");
});
