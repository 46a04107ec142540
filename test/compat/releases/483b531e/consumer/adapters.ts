import assert from "node:assert/strict";
import { once } from "node:events";
import { createServer, type RequestListener } from "node:http";
import type { AddressInfo } from "node:net";

import type { SessionClient } from "@coatcheck/client";
import { coatcheck } from "@coatcheck/client/express";
import { session, SessionStore } from "@coatcheck/client/express-session";
import express from "express";
import type {} from "express-session";

export async function useAdapters(client: SessionClient): Promise<void> {
  await allowStaleReads(client);
  await keepStoredSubject(client);
}

async function allowStaleReads(client: SessionClient): Promise<void> {
  const auth = coatcheck(client, {
    alwaysHttps: true,
    maxStaleOnErrorMs: ({ method }) => (method === "GET" ? 60_000 : 0),
  });
  using site = await serve(
    express().use(auth, auth.require({ allowStale: true }), (request, response) => {
      const following = request.coatcheck.follow({ onAttributes: () => undefined });
      response.json([request.coatcheck.session?.subject, following.signal.aborted]);
      following.close();
    }),
  );

  const { token } = await client.create({ subject: "dora" });
  const headers = { cookie: `__Host-session=${token.reveal()}` };
  assert.deepEqual(await (await fetch(site.origin, { headers })).json(), ["dora", false]);
}

async function keepStoredSubject(client: SessionClient): Promise<void> {
  const store = new SessionStore(client, { keepStoredSubject: true });
  const options = { store, keepStoredSubject: true, alwaysHttps: true, maxStaleOnErrorMs: 60_000 };
  using site = await serve(
    express()
      .use(session(client, options))
      .use((request, response) => {
        if (request.method === "POST")
          Object.assign(request.session, { passport: { user: "eve" } });
        response.json(Reflect.get(request.session, "passport"));
      }),
  );

  const cookie = cookieOf(await fetch(site.origin, { method: "POST" }));
  await client.updateSubject("eve", { set: { passport: JSON.stringify({ user: "other" }) } });
  assert.deepEqual(await (await fetch(site.origin, { headers: { cookie } })).json(), {
    user: "other",
  });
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
