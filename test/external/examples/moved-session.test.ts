// Chromium decides which cookies a request carries after a move from express-session.

import type { RequestListener } from "node:http";
import { createServer } from "node:https";

import { chromium } from "playwright-core";
import { expect, it } from "vitest";

import { openMigration } from "../../adapters/express-session/shop.ts";
import { deployment } from "../../kit/deployment/vitest.ts";
import { listenDuringTest } from "../../kit/network/listen.ts";
import { serve } from "./two-shops.ts";

it("keeps a moved session through plain-HTTP visits and a cross-site POST", async () => {
  const { clock, sessions, old, current } = await openMigration(
    { saveUninitialized: true, csrf: { exempt: ({ path }) => path === "/who" } },
    (app) => {
      app.all("/who", (request, response) => {
        const names = [...(request.headers.cookie ?? "").matchAll(/([^ ;=]+)=/g)].map(
          ([, name]) => name,
        );
        response
          .type("text")
          .send(`${JSON.stringify(request.user ?? null)} with ${names.sort().join()}`);
      });
    },
  );
  let running = old;
  const route: RequestListener = (request, response) => {
    // A navigation can cancel the request for the icon, whose response could carry the new token.
    if (request.url === "/favicon.ico") response.end();
    else running.emit("request", request, response);
  };
  const tls = createServer(
    deployment.certificateAuthority().issue({ names: "DNS:shop.test" }),
    route,
  );
  const https = `https://shop.test:${await listenDuringTest(tls)}`;
  const http = `http://shop.test:${await serve(route)}`;
  const provider = await serve((_request, response) => {
    response.setHeader("content-type", "text/html");
    response.end(`<form method="post" action="${https}/who"><button>Go</button></form>`);
  });
  const browser = deployment.use(
    await chromium.launch({
      executablePath: process.env["COATCHECK_TEST_CHROMIUM"] ?? "/usr/bin/chromium",
      args: ["--host-resolver-rules=MAP *.test 127.0.0.1", "--no-proxy-server"],
    }),
  );
  const tab = await browser.newPage({ ignoreHTTPSErrors: true });
  async function who(origin: string) {
    await tab.goto(`${origin}/who`);
    return await tab.getByText(" with ").innerText();
  }
  await tab.goto(`${https}/login?username=7&password=right`);
  running = current;

  expect(await who(http)).toBe("null with connect.sid");
  clock.shiftMs = 61_000;
  expect(await who(https)).toBe('{"id":7} with connect.sid');
  clock.shiftMs = 122_000;
  expect(await who(http)).toBe("null with connect.sid");
  // For two minutes, Chromium sends a cookie without SameSite in a cross-site POST.
  await tab.goto(`http://id.test:${provider}`);
  await tab.getByRole("button").click();
  expect(await tab.getByText(" with ").innerText()).toBe("null with connect.sid");

  expect(await who(https)).toBe('{"id":7} with __Host-session,connect.sid');
  expect(sessions.status().counters.withheldCookies).toBe(3);
});
