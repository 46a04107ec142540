// A service that validates the same sessions by session token, delegation token and JWT.

import assert from "node:assert/strict";
import { subtle } from "node:crypto";

import { generateKeyPair, jwtVerify, SignJWT } from "jose";

import { runConcurrently } from "../../runner/concurrency.ts";
import { newSubjects, type SeededSession } from "../../runner/seed.ts";
import { accepts, openCaller, repeatCached } from "../sdk.ts";
import type { Variables } from "../setup.ts";
import { serveCalls } from "./serve-calls.ts";

const TENANT = "acme";
const AUDIENCE = ["orders", "load-test"];
const OPTIONS = { acceptDelegation: true };

const [issuer = "", receiver = "", size] = process.argv.slice(2);
const [gateway, sdk] = await Promise.all([
  openCaller(JSON.parse(issuer) as Variables),
  openCaller(JSON.parse(receiver) as Variables),
]);
const secret = await subtle.generateKey({ name: "HMAC", hash: "SHA-256" }, false, [
  "sign",
  "verify",
]);
const keys = {
  HS256: { privateKey: secret, publicKey: secret },
  EdDSA: await generateKeyPair("EdDSA"),
};
type Algorithm = keyof typeof keys;

async function sign(alg: Algorithm, sub: string, sid: string): Promise<string> {
  const jwt = new SignJWT({ sub, sid, tenant: TENANT, aud: AUDIENCE });
  return await jwt.setProtectedHeader({ alg }).setExpirationTime("1h").sign(keys[alg].privateKey);
}

const sessions: (SeededSession & Record<Algorithm | "delegated", string>)[] = [];

async function verifyAll(algorithm: Algorithm): Promise<void> {
  const options = { algorithms: [algorithm], audience: "orders" };
  await runConcurrently({ count: sessions.length, width: 300 }, async (index) => {
    const each = sessions[index];
    const { payload } = await jwtVerify(
      each?.[algorithm] ?? "",
      keys[algorithm].publicKey,
      options,
    );
    assert(payload.sub === each?.subject);
  });
}

// Each pass has a loop of its own: a shared one would add its calls to both sides of a ratio.
const PASSES = {
  async "session token"() {
    for (const each of sessions) assert(accepts(await sdk.validate(each.token), each));
  },
  async "session token with acceptDelegation"() {
    for (const each of sessions) assert(accepts(await sdk.validate(each.token, OPTIONS), each));
  },
  async "delegation token"() {
    for (const each of sessions) assert(accepts(await sdk.validate(each.delegated, OPTIONS), each));
  },
  "jose HS256": () => verifyAll("HS256"),
  "jose EdDSA": () => verifyAll("EdDSA"),
};

const calls = {
  async seed() {
    for (const subject of newSubjects(Number(size))) {
      const { token, session } = await gateway.create({ subject });
      const delegation = await gateway.delegate(token, { audience: AUDIENCE });
      assert(delegation.kind === "delegated");
      sessions.push({
        subject,
        sessionId: session.sessionId,
        token: token.reveal(),
        delegated: delegation.token.reveal(),
        HS256: await sign("HS256", subject, session.sessionId),
        EdDSA: await sign("EdDSA", subject, session.sessionId),
      });
    }
    await gateway.close();
    await PASSES["session token"]();
    await PASSES["delegation token"]();
  },
  async run(method: keyof typeof PASSES, ms: number) {
    const { passes, seconds } = await repeatCached(sdk, () => PASSES[method](), ms);
    return { count: passes * sessions.length, seconds };
  },
};
export type DelegatedLookups = typeof calls;
serveCalls(calls);
