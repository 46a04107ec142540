import assert from "node:assert/strict";
import { once } from "node:events";
import type { AddressInfo } from "node:net";

import type { SessionClient } from "@coatcheck/client";
import { relayFormPost, session } from "@coatcheck/client/express-session";
import { coatcheck, forwardingHeaders } from "@coatcheck/client/fetch";
import { backChannelLogout, providerLogin } from "@coatcheck/client/oidc";
import express from "express";
import type {} from "express-session";
import { exportJWK, generateKeyPair, SignJWT } from "jose";

const issuer = "https://id.example";

export async function useAdapters(client: SessionClient): Promise<void> {
  await logInThroughProvider(client);

  const cookie = { domain: "shop.example", partitioned: true, sameSite: "none" } as const;
  const route = coatcheck(client, { cookie }).wrap(async (_request, visit) => {
    const { token } = await visit.login({ subject: "ada", attributes: { theme: "dark" } });
    assert.equal(forwardingHeaders(visit)["authorization"], `Bearer ${token.reveal()}`);
    return new Response();
  });
  const { headers } = await route(new Request("https://shop.example"));
  assert.match(headers.get("set-cookie") ?? "", /^__Secure-session=.*Domain=shop.*Partitioned/);
}

async function logInThroughProvider(client: SessionClient): Promise<void> {
  const { publicKey, privateKey } = await generateKeyPair("ES256");
  const jwks = { keys: [await exportJWK(publicKey)] };
  const claims = { iss: issuer, aud: "shop", sub: "bob", sid: "one", iat: Date.now() / 1000 - 60 };
  const server = express()
    .post("/logout", backChannelLogout(client, { issuer, clientId: "shop", jwks }))
    .use("/callback", relayFormPost)
    .use(
      session(client, {
        cookie: { secure: false, maxAge: 600_000 },
        saveUninitialized: false,
        subject: (values): unknown => values["user"],
        login: () => ({ provider: providerLogin(claims) }),
      }),
    )
    .post("/callback", (request, response) => {
      Object.assign(request.session, { user: "bob" });
      response.end();
    })
    .get("/me", (request, response) => {
      response.send(request.coatcheck.session?.subject ?? "nobody");
    })
    .listen(0, "127.0.0.1");
  await once(server, "listening");
  const origin = `http://127.0.0.1:${(server.address() as AddressInfo).port}`;

  const form = { method: "POST", body: new URLSearchParams({ code: "7" }) };
  const relayed = await fetch(`${origin}/callback`, { ...form, headers: { origin: issuer } });
  assert.match(await relayed.text(), /<form/);
  const login = await fetch(`${origin}/callback`, form);
  const headers = { cookie: login.headers.getSetCookie()[0]?.split(";")[0] ?? "" };
  assert.equal(await (await fetch(`${origin}/me`, { headers })).text(), "bob");

  const events = { "http://schemas.openid.net/event/backchannel-logout": {} };
  const logoutToken = await new SignJWT({ ...claims, events, jti: "1" })
    .setProtectedHeader({ alg: "ES256" })
    .setIssuedAt()
    .setExpirationTime("5m")
    .sign(privateKey);
  const body = new URLSearchParams({ logout_token: logoutToken });
  assert.equal((await fetch(`${origin}/logout`, { method: "POST", body })).status, 200);
  assert.equal(await (await fetch(`${origin}/me`, { headers })).text(), "nobody");
  server.close().closeAllConnections();
}
