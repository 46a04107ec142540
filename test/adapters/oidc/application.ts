import type { SessionClient } from "@coatcheck/client";
import { coatcheck } from "@coatcheck/client/express";
import { backChannelLogout, providerLogin } from "@coatcheck/client/oidc";
import express, { type Express } from "express";
import * as openid from "openid-client";

/** Builds one instance of an application that logs in as docs/sdk/oidc.md describes. */
export function application(
  sessions: SessionClient,
  config: openid.Configuration,
  url: string,
): Express {
  const { issuer } = config.serverMetadata();
  const auth = coatcheck(sessions);
  const app = express();
  app.use(auth);
  app.get("/login", async (req, res) => {
    const verifier = openid.randomPKCECodeVerifier();
    await req.coatcheck.ensureAnySession();
    await req.coatcheck.update({ set: { verifier } });
    const target = openid.buildAuthorizationUrl(config, {
      redirect_uri: `${url}/callback`,
      scope: "openid",
      code_challenge: await openid.calculatePKCECodeChallenge(verifier),
      code_challenge_method: "S256",
    });
    res.redirect(target.href);
  });
  app.get("/callback", async (req, res) => {
    const tokens = await openid.authorizationCodeGrant(config, new URL(req.originalUrl, url), {
      pkceCodeVerifier: req.coatcheck.anySession?.attributes.get("verifier") ?? "",
      idTokenExpected: true,
    });
    const provider = providerLogin(tokens.claims());
    // The application's subject need not be the provider's.
    const subject = `user:${provider.subject ?? ""}`;
    await req.coatcheck.login({ subject, provider, removeAttributes: ["verifier"] });
    res.redirect("/me");
  });
  app.get("/me", auth.require(), (req, res) => res.send(req.coatcheck.session?.subject));
  const clientId = config.clientMetadata().client_id;
  app.post("/logout/backchannel", backChannelLogout(sessions, { issuer, clientId }));
  app.use(auth.refusals);
  return app;
}
