// A service that refreshes tokens as in docs/sdk/oidc-refresh.md. Arguments: authority, issuer.

import { coatcheck } from "@coatcheck/client/express";
import { tokenRefresher } from "@coatcheck/client/oidc";
import express from "express";
import * as openid from "openid-client";

import { createTestClient } from "../../kit/clients/sdk.ts";
import { discover, listen } from "./provider.ts";

const [authority = "", issuer = ""] = process.argv.slice(2);
const sessions = createTestClient(authority);
await sessions.ready();
const config = await discover(issuer);

const freshTokens = tokenRefresher(sessions, {
  isDue: (secrets) => Number(secrets.get("expires_at") ?? 0) < Date.now() + 30_000,
  refresh: async (secrets) => {
    const tokens = await openid.refreshTokenGrant(config, secrets.get("refresh_token") ?? "");
    return {
      access_token: tokens.access_token,
      refresh_token: tokens.refresh_token,
      expires_at: String(Date.now() + (tokens.expires_in ?? 300) * 1_000),
    };
  },
});

const app = express().use(coatcheck(sessions));
app.get("/", async (req, res) => {
  const { sessionId } = await req.coatcheck.require();
  res.send((await freshTokens(sessionId, { waitMs: 60_000 })).get("access_token"));
});
process.stdout.write(`${(await listen(app)).url}\n`);
