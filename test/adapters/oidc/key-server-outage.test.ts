import { once } from "node:events";
import { createSecureServer } from "node:http2";

import { ASSERTION_TYPE } from "@coatcheck/client/assertions";
import { exportJWK, generateKeyPair, SignJWT } from "jose";
import { expect, it, onTestFinished } from "vitest";

import { deployment } from "../../kit/deployment/vitest.ts";
import { startTcpProxy } from "../../kit/network/tcp-proxy.ts";
import { listeningPort } from "../../kit/process/free-port.ts";
import { TestCa } from "../../kit/tls/certificates.ts";
import type { Round } from "./key-fetching-service.ts";

const LOGOUT = { events: { "http://schemas.openid.net/event/backchannel-logout": {} } };
/** The verifier's pause after any failed fetch. */
const COOLDOWN_MS = 1_000;

/** Starts a provider that offers HTTP/2 behind a proxy, and a service that fetches its keys. */
async function start() {
  const ca = new TestCa();
  const { cert, key } = ca.issue({ names: "IP:127.0.0.1" });
  const { publicKey, privateKey } = await generateKeyPair("EdDSA");
  const jwk = await exportJWK(publicKey);
  const provider = { keyId: 0, isOverloaded: false, versions: new Set<string>() };
  const server = createSecureServer({ cert, key, allowHTTP1: true }, (request, response) => {
    provider.versions.add(request.httpVersion);
    if (provider.isOverloaded) return;
    const keys = [{ ...jwk, kid: String(provider.keyId) }];
    response.end(JSON.stringify({ issuer, jwks_uri: `${issuer}/keys`, keys }));
  });
  await once(server.listen(0, "127.0.0.1"), "listening");
  const proxy = await startTcpProxy({ targetPort: listeningPort(server.address()) });
  const issuer = `https://${proxy.address}`;
  const authority = await deployment.startAuthority();
  const service = deployment.startChild("test/adapters/oidc/key-fetching-service.ts", {
    args: [issuer, authority.address],
    env: { NODE_EXTRA_CA_CERTS: ca.path },
    onMessage: () => undefined,
  });
  onTestFinished(async () => {
    await proxy.close();
    server.close();
    ca.remove();
  });
  await service.waitForLine(/^started$/);
  expect([...provider.versions]).toEqual(["2.0"]);

  async function sign(typ: string, claims: object): Promise<string> {
    return await new SignJWT({ iss: issuer, aud: "shop", sub: "ada", sid: "1", ...claims })
      .setProtectedHeader({ alg: "EdDSA", typ, kid: String(provider.keyId) })
      .setJti(crypto.randomUUID())
      .setIssuedAt()
      .setExpirationTime("2m")
      .sign(privateKey);
  }

  /** Sends an assertion and a logout with a new key id, so that both need one fetch of the keys. */
  async function check(): Promise<unknown> {
    provider.keyId += 1;
    service.send({
      assertion: await sign(ASSERTION_TYPE, {}),
      logoutToken: await sign("logout+jwt", LOGOUT),
      id: provider.keyId,
      monotonicMs: provider.keyId * COOLDOWN_MS,
    } satisfies Round);
    const [, result] = await service.waitForLine(new RegExp(`^${provider.keyId}: (.+)`));
    return result;
  }

  expect(await check()).toBe("valid 200");
  return { provider, proxy, check };
}

it("the verifier and back-channel logout leave a silent connection after one timeout", async () => {
  const { proxy, check } = await start();

  proxy.blackhole();
  expect(await check()).toBe("unavailable 503");
  proxy.healWithoutReset();

  expect(await check()).toBe("valid 200");
});

it("they need no longer pause after a timeout than after any other failure", async () => {
  const { provider, check } = await start();

  provider.isOverloaded = true;
  expect(await check()).toBe("unavailable 503");
  provider.isOverloaded = false;

  expect(await check()).toBe("valid 200");
});
