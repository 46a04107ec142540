import { setTimeout as sleep } from "node:timers/promises";

import * as openid from "openid-client";
import { describe, expect, it } from "vitest";

import { deployment } from "../../kit/deployment/vitest.ts";
import { eventually } from "../../kit/time/eventually.ts";
import { Browser, listen, startProvider } from "./provider.ts";

/**
 * Starts two service processes, each with its own authority instance on one Redis, and a provider
 * that rotates refresh tokens. `beforeRedemption` can delay or fail the nth redemption.
 */
async function start(
  beforeRedemption: (nth: number, refreshToken: object | undefined) => Promise<unknown>,
) {
  const callback = deployment.use(await listen((_, response) => response.end()));
  const counts = { requests: 0, redemptions: 0 };
  const provider = deployment.use(
    await startProvider(
      { redirect_uris: [`${callback.url}/`] },
      {
        rotateRefreshToken: async ({ oidc }) => {
          counts.requests += 1;
          await beforeRedemption(counts.requests, oidc.entities.RefreshToken);
          return true;
        },
      },
    ),
  );
  provider.oidc.on("refresh_token.consumed", () => (counts.redemptions += 1));
  const { config } = provider;
  const pkceCodeVerifier = openid.randomPKCECodeVerifier();
  const login = openid.buildAuthorizationUrl(config, {
    redirect_uri: `${callback.url}/`,
    scope: "openid offline_access",
    prompt: "consent",
    code_challenge: await openid.calculatePKCECodeChallenge(pkceCodeVerifier),
    code_challenge_method: "S256",
  });
  const page = await new Browser().logIn(login.href, "ada");
  const { refresh_token = "" } = await openid.authorizationCodeGrant(config, new URL(page.url), {
    pkceCodeVerifier,
  });

  const redis = await deployment.startRedis();
  const policies = { default: { maxPrivateAttributeBytes: 1_024 } };
  async function startService() {
    const authority = await deployment.startAuthority({
      redis: { url: redis.url },
      policies,
    });
    const args = [authority.address, provider.issuer];
    const child = deployment.startChild("test/adapters/oidc/refreshing-service.ts", { args });
    const [url] = await child.waitForLine(/^http:\S+/);
    async function request(): Promise<string> {
      const response = await fetch(url, { headers: { authorization: `Bearer ${token.reveal()}` } });
      return `${response.status} ${await response.text()}`;
    }
    return { authority, child, request };
  }
  const [first, second] = await Promise.all([startService(), startService()]);
  const sessions = deployment.sdk(first.authority);
  const { session, token } = await sessions.create({
    subject: "ada",
    privateAttributes: { refresh_token },
  });

  /** Checks that the responses have the stored access token, and that the login is still usable. */
  async function expectStored(responses: readonly string[]): Promise<void> {
    const secrets = await sessions.getPrivate(session.sessionId);
    expect(new Set(responses)).toEqual(new Set([`200 ${secrets.get("access_token") ?? ""}`]));
    expect(secrets.get("refresh_token")).not.toBe(refresh_token);
    await openid.refreshTokenGrant(config, secrets.get("refresh_token") ?? "");
    for (const { child } of [first, second]) expect(child.stderr).not.toContain(refresh_token);
  }
  return { first, second, counts, expectStored };
}

describe("two processes and oidc-provider", () => {
  // The last delay is twice the lease, which only renewals can bridge.
  it.for([0, 5_000, 10_000])("redeem once for 50 requests if it takes %i ms", async (delayMs) => {
    const { first, second, counts, expectStored } = await start((nth) =>
      sleep(nth === 1 ? delayMs : 0),
    );

    const responses = await Promise.all(
      Array.from({ length: 50 }, (_, index) => (index % 2 === 0 ? first : second).request()),
    );

    expect(counts).toEqual({ requests: 1, redemptions: 1 });
    await expectStored(responses);
  });

  it("continue after the holder is killed before its redemption", async () => {
    const { first, second, counts, expectStored } = await start((nth) =>
      nth === 1 ? new Promise(() => undefined) : sleep(0),
    );
    const lost = Promise.allSettled([first.request()]);
    await eventually(() => counts.requests === 1);
    const waiting = Promise.all(Array.from({ length: 25 }, second.request));

    await first.child.kill("SIGKILL");

    const responses = await waiting;
    expect(await lost).toMatchObject([{ status: "rejected" }]);
    expect(counts).toEqual({ requests: 2, redemptions: 1 });
    await expectStored(responses);
  });

  it("keep the successor's tokens when a frozen holder resumes", async () => {
    const { first, second, counts, expectStored } = await start(async (nth, refreshToken) => {
      if (nth !== 1) return;
      first.child.pause();
      // The provider has accepted the first request, and responds after the second.
      await eventually(() => counts.redemptions === 1);
      // Like a provider with a grace period for reuse, it issues tokens for both.
      Object.assign(refreshToken ?? {}, { consume: () => Promise.resolve() });
    });
    const frozen = first.request();
    await eventually(() => counts.requests === 1);

    const response = await second.request();
    first.child.resume();

    await expectStored([response, await frozen]);
    expect(counts.requests).toBe(3);
  });
});
