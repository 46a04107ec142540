import assert from "node:assert/strict";
import { once } from "node:events";
import { createServer, type RequestListener } from "node:http";
import type { AddressInfo } from "node:net";
import { Readable } from "node:stream";

import type { SessionClient } from "@coatcheck/client";
import { coatcheck as forConnect, type ConnectOptions } from "@coatcheck/client/connect";
import { session, SessionStore } from "@coatcheck/client/express-session";
import { coatcheck as forHttp, followStream, SessionRefusal } from "@coatcheck/client/http";
import type { Interceptor } from "@connectrpc/connect";
import express from "express";
import original from "express-session";

export async function useAdapters(client: SessionClient): Promise<void> {
  await checkRequests(client);
  await useStore(client);

  // adapters.test.ts sends calls through this adapter.
  const options: ConnectOptions = { rules: { "/shop.Account/Read": "optional" } };
  const interceptor: Interceptor = forConnect(client, options);
  assert.equal(typeof interceptor, "function");
}

async function checkRequests(client: SessionClient): Promise<void> {
  const sessions = forHttp(client, {
    cookie: { name: "shop", exactName: true },
    guardLogin: ({ url }) => url === "/login",
  });
  using site = await serve((request, response) => {
    sessions
      .check(request, response, request.url === "/feed" ? {} : undefined)
      .then(async (coatcheck) => {
        if (request.url === "/second-step") coatcheck.continueLogin(await coatcheck.beginLogin());
        if (request.url !== "/feed") await coatcheck.login({ subject: "ada", label: "web" });
        else
          for await (const item of followStream(coatcheck, Readable.from(["a", "b"])))
            response.write(item);
        response.end();
      })
      .catch((error: unknown) => {
        assert.ok(error instanceof SessionRefusal, String(error));
        response.writeHead(418).end();
      });
  });

  assert.equal((await fetch(`${site.origin}/feed`)).status, 418);
  for (const path of ["/login", "/second-step"]) {
    const cookie = cookieOf(await fetch(site.origin + path, { method: "POST" }));
    assert.match(cookie, /^shop=cc1_/);
    assert.equal(await (await fetch(`${site.origin}/feed`, { headers: { cookie } })).text(), "ab");
  }
}

async function useStore(client: SessionClient): Promise<void> {
  const store = new SessionStore(client, {
    oldStore: new original.MemoryStore(),
    allIndexed: true,
  });
  const options = { store, secret: "keyboard cat", cookie: { secure: false }, exactName: true };
  using site = await serve(
    express()
      .use(session(client, { ...options, guardLogin: ({ method }) => method === "POST" }))
      .use((request, response) => {
        Object.assign(request.session, { passport: { user: "bob" } });
        response.send(request.sessionID);
      }),
  );

  const login = await fetch(site.origin, { method: "POST" });
  const id = await login.text();
  assert.match(cookieOf(login), /^connect\.sid=/);
  await store.set(id, { ...(await store.get(id)), theme: "dark" });
  assert.equal((await store.get(id))?.["theme"], "dark");
  await store.destroy(id);
  assert.equal(await store.get(id), null);
}

async function serve(listener: RequestListener) {
  const server = createServer(listener).listen(0, "127.0.0.1");
  await once(server, "listening");
  return {
    origin: `http://127.0.0.1:${(server.address() as AddressInfo).port}`,
    [Symbol.dispose]: () => {
      server.close().closeAllConnections();
    },
  };
}

function cookieOf({ headers }: Response): string {
  return headers.getSetCookie()[0]?.split(";")[0] ?? "";
}
