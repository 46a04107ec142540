import assert from "node:assert/strict";
import { once } from "node:events";
import { createServer, type RequestListener } from "node:http";
import type { AddressInfo } from "node:net";

import type { SessionClient } from "@coatcheck/client";
import { coatcheck, delegationHeaders } from "@coatcheck/client/express";
import { session } from "@coatcheck/client/express-session";
import express from "express";
import type {} from "express-session";

export async function useAdapters(client: SessionClient): Promise<void> {
  await reuseHeaderToken(client);
  await touchAndSave(client);
}

async function reuseHeaderToken(client: SessionClient): Promise<void> {
  const readonly: Readonly<SessionClient> = client;
  const auth = coatcheck(readonly);
  using gateway = await serve(
    express().use(auth, auth.require(), async (request, response) => {
      response.json(await delegationHeaders(request.coatcheck, { audience: ["orders"] }));
    }),
  );
  const { token } = await client.create({ subject: "ada" });
  async function visit(): Promise<Record<string, string>> {
    const headers = { authorization: `Bearer ${token.reveal()}` };
    return (await (await fetch(gateway.origin, { headers })).json()) as Record<string, string>;
  }

  const first = await visit();
  assert.match(first["authorization"] ?? "", /^Bearer ccd1_/);
  assert.deepEqual(await visit(), first);
  const skipped: number = client.status().counters.touchesSkipped;
  assert.ok(Number.isInteger(skipped));
}

async function touchAndSave(client: SessionClient): Promise<void> {
  using site = await serve(
    express()
      .use(session(client, { alwaysHttps: true }))
      .use((request, response) => {
        Object.assign(request.session, { theme: "dark" });
        request.session.touch().save((error: unknown) => response.json(error ?? "saved"));
      }),
  );

  const response = await fetch(site.origin);
  assert.equal(await response.json(), "saved");
  assert.notDeepEqual(response.headers.getSetCookie(), []);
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
