import assert from "node:assert/strict";
import { once } from "node:events";
import { createServer, type RequestListener } from "node:http";
import type { AddressInfo } from "node:net";

import type { SessionClient } from "@coatcheck/client";
import { coatcheck, delegationHeaders, delegationToken } from "@coatcheck/client/express";
import { session } from "@coatcheck/client/express-session";
import {
  coatcheck as forFetch,
  type NextHeaders,
  type NextSessions,
} from "@coatcheck/client/fetch";
import express from "express";
import type {} from "express-session";

export async function useAdapters(client: SessionClient): Promise<void> {
  await callService(client);
  await poll(client);
  await serveNext(client);
}

async function callService(client: SessionClient): Promise<void> {
  const receiver = coatcheck(client, { acceptDelegation: true });
  using orders = await serve(
    express().use(receiver, receiver.require(), (request, response) => {
      response.send(request.coatcheck.session?.subject);
    }),
  );
  const auth = coatcheck(client);
  using gateway = await serve(
    express().use(auth, auth.require(), async (request, response) => {
      const terms = { audience: ["orders"] };
      const headers = await delegationHeaders(request.coatcheck, terms);
      const job = await delegationToken(request.coatcheck, terms);
      const { kind } = await client.validate(job, { acceptDelegation: true });
      response.json([await (await fetch(orders.origin, { headers })).text(), kind]);
    }),
  );

  const { token } = await client.create({ subject: "dora" });
  const headers = { authorization: `Bearer ${token.reveal()}` };
  assert.deepEqual(await (await fetch(gateway.origin, { headers })).json(), ["dora", "valid"]);
}

async function poll(client: SessionClient): Promise<void> {
  const polls: string[] = [];
  using site = await serve(
    express()
      .use(
        session(client, {
          alwaysHttps: true,
          passive: ({ url }) => url === "/poll" && polls.push(url) > 0,
        }),
      )
      .use((request, response) => {
        if (request.method === "POST") Object.assign(request.session, { theme: "dark" });
        response.json(Reflect.get(request.session, "theme"));
      }),
  );

  const { headers } = await fetch(site.origin, { method: "POST" });
  const cookie = headers
    .getSetCookie()
    .map((each) => each.split(";")[0])
    .join("; ");
  assert.equal(await (await fetch(`${site.origin}/poll`, { headers: { cookie } })).json(), "dark");
  assert.ok(polls.includes("/poll"));
}

async function serveNext(client: SessionClient): Promise<void> {
  const jar = new Map<string, string>();
  const next: NextHeaders = {
    cookies: () => ({
      getAll: () => [...jar].map(([name, value]) => ({ name, value })),
      set: (name, value) => jar.set(name, value),
    }),
    headers: () => Promise.resolve(new Map([["host", "shop.example"]])),
  };
  const { readSession, withSession }: NextSessions = forFetch(client).forNext(next);

  await withSession((coatcheck) => coatcheck.login({ subject: "eve" }), { path: "/login" });

  assert.equal((await readSession({ path: "/" })).session?.subject, "eve");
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
