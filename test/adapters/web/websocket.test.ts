import { once } from "node:events";
import { createServer } from "node:http";

import { coatcheck } from "@coatcheck/client/http";
import { expect, it, onTestFinished } from "vitest";
import { WebSocket, WebSocketServer } from "ws";

import { serve } from "./frameworks/framework.ts";
import { onNode } from "./frameworks/http.ts";
import { connect, openSite } from "./site.ts";

it("accepts a WebSocket only from a logged-in user on the same origin, and closes it on a logout through another service (S-61)", async () => {
  const { browser, authority } = await openSite(onNode);
  const auth = coatcheck(connect(authority.address));
  const sockets = new WebSocketServer({ noServer: true });
  const server = createServer().on("upgrade", (request, socket, head: Buffer) => {
    auth.upgrade(request, socket).then(
      (admitted) => {
        if (admitted === undefined) return;
        sockets.handleUpgrade(request, socket, head, (ws) => {
          admitted.follow().signal.addEventListener("abort", () => {
            ws.close(4001);
          });
        });
      },
      () => socket.destroy(),
    );
  });
  const { port, close } = await serve(server);
  onTestFinished(close);
  function dial(origin = `http://127.0.0.1:${port}`): WebSocket {
    return new WebSocket(`ws://127.0.0.1:${port}`, {
      origin,
      headers: { cookie: `__Host-session=${browser.token}` },
    });
  }

  await expect(once(dial(), "open")).rejects.toThrow("401");
  await browser.logIn();
  await expect(once(dial("https://evil.example"), "open")).rejects.toThrow("403");
  const own = dial();
  await once(own, "open");
  const closed = once(own, "close");
  await browser.post((c) => c.logout());

  expect((await closed)[0]).toBe(4001);
});

it("responds with 500 to a WebSocket handshake for an unknown tenant, instead of rejecting the upgrade() promise", async () => {
  const warnings: string[] = [];
  const auth = coatcheck(connect("127.0.0.1:1"), {
    tenantId: ({ headers }) => headers.host ?? "",
    logger: { info: () => undefined, warn: (message) => warnings.push(message) },
  });
  const server = createServer().on("upgrade", (request, socket) => {
    auth.upgrade(request, socket).catch(() => socket.destroy());
  });
  const { port, close } = await serve(server);
  onTestFinished(close);

  for (let round = 0; round < 3; round++)
    await expect(once(new WebSocket(`ws://127.0.0.1:${port}`), "open")).rejects.toThrow("500");
  expect(warnings).toEqual([
    "the session check of a WebSocket handshake threw an error; responded with 500",
  ]);
});
