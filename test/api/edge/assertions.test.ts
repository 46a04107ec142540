import { createPrivateKey, createPublicKey, generateKeyPairSync } from "node:crypto";
import { once } from "node:events";
import { readFileSync } from "node:fs";
import { createServer } from "node:http";
import { join } from "node:path";

import { identityOf } from "#server/edge/identity.ts";
import { Signer } from "#server/edge/signer.ts";
import { systemClock } from "@coatcheck/client";
import { createAssertionVerifier, type VerifierOptions } from "@coatcheck/client/assertions";
import { decodeJwt, decodeProtectedHeader, SignJWT, UnsecuredJWT } from "jose";
import { describe, expect, it, onTestFinished } from "vitest";

import { listeningPort } from "../../kit/process/free-port.ts";
import { runCli } from "../../kit/process/run-cli.ts";
import { eventually } from "../../kit/time/eventually.ts";
import {
  BOUND_MS,
  ISSUER,
  outcomeOf,
  startEdgeDeployment,
  type EdgeDeployment,
} from "./deployment.ts";

function verifierOf({ url }: Pick<EdgeDeployment, "url">, options: Partial<VerifierOptions> = {}) {
  return createAssertionVerifier({
    jwksUrl: `${url}/.well-known/jwks.json`,
    issuer: ISSUER,
    audience: "orders",
    ...options,
  });
}

function clockAt(wallMs: number): Pick<VerifierOptions, "clock"> {
  return { clock: { ...systemClock, wallMs: () => wallMs } };
}

async function fetchAssertion(
  { auth }: EdgeDeployment,
  token: string,
  rule = "orders",
): Promise<string> {
  return (await auth(rule, token)).headers.get("x-session-assertion") ?? expect.fail("refused");
}

function expiryOf(assertion: string): number {
  return Math.round((decodeJwt(assertion).exp ?? NaN) * 1_000);
}

describe("a signed assertion from the edge (S-63)", () => {
  it("of a guest is valid only with allowAnonymous, even if its audience matches", async () => {
    const rules = { public: { session: "optional", audience: "orders" } };
    const setup = await startEdgeDeployment({ rules });
    const assertion = await fetchAssertion(setup, await setup.logIn({ anonymous: true }), "public");

    expect(await verifierOf(setup)(assertion)).toEqual({ kind: "invalid", outcome: "anonymous" });
    expect((await verifierOf(setup, { allowAnonymous: true })(assertion)).kind).toBe("valid");
  });

  it.for([
    { entry: "fresh", ageMs: 0, clockToleranceMs: 0 },
    { entry: "old", ageMs: 20_000, clockToleranceMs: 0 },
    { entry: "old", ageMs: 20_000, clockToleranceMs: 1_000 },
  ])(
    "is rejected for a revoked session after the staleness bound plus the clock tolerance: $entry cache entry, $clockToleranceMs ms",
    async ({ ageMs, clockToleranceMs }) => {
      const setup = await startEdgeDeployment();
      const token = await setup.logIn();
      await setup.auth("user", token);
      setup.tcpProxy.cut();
      await setup.sessions.revoke({ token });
      const refusedAtMs = Date.now() + BOUND_MS + clockToleranceMs;
      setup.clock.shiftMs += ageMs;

      const assertion = await fetchAssertion(setup, token);

      expect(await verifierOf(setup, { clock: setup.clock })(assertion)).toMatchObject({
        claims: { sub: "ada", sid: token.slice(4, 28) },
      });
      expect(
        await verifierOf(setup, { ...clockAt(refusedAtMs), clockToleranceMs })(assertion),
      ).toEqual({
        kind: "invalid",
        outcome: "expired",
      });
    },
  );

  it.for([{ cache_entries_max: 100 }, { cache_entries_max: 0 }])(
    "expires no later than its session, with the edge setting %j",
    async (keys) => {
      const setup = await startEdgeDeployment(keys);
      const { token, session } = await setup.sessions.create({
        subject: "ada",
        absoluteTimeoutMs: 20_000,
      });

      expect(expiryOf(await fetchAssertion(setup, token.reveal()))).toBeLessThanOrEqual(
        session.absoluteExpiresAtMs,
      );
    },
  );

  it("is not issued if the validation result may not be cached", async () => {
    const { auth, logIn, authority, clock, loggedCauses } = await startEdgeDeployment();
    const token = await logIn();
    expect(await outcomeOf(auth("orders", token))).toBe("200 ada");

    await runCli([
      "--target",
      authority.address,
      "incident",
      "set",
      "--lasts",
      "1h",
      "--stop-caching",
    ]);

    // The authority may grant one more lease before it learns that incident mode is on.
    await eventually(async () => {
      clock.shiftMs += BOUND_MS;
      return (await outcomeOf(auth("orders", token))) === "503 unavailable";
    });
    expect(loggedCauses).toContainEqual(
      expect.stringContaining("validation result is not cacheable"),
    );
    expect(await outcomeOf(auth("user", token))).toBe("200 ada");
  });

  it("is issued per rule, and is reissued with a later expiry if the lease is about to end", async () => {
    const setup = await startEdgeDeployment({
      rules: { orders: { audience: "orders" }, mail: { audience: "mail" } },
    });
    const token = await setup.logIn();
    const endMs = expiryOf(await fetchAssertion(setup, token));
    expect(decodeJwt(await fetchAssertion(setup, token, "mail")).aud).toBe("mail");

    setup.clock.shiftMs = endMs - 200 - Date.now();

    expect(expiryOf(await fetchAssertion(setup, token))).toBeGreaterThan(endMs + 1_000);
  });

  it("is signed once per lease and reused, then signed again for the next lease", async () => {
    const { session } = await (await startEdgeDeployment()).sessions.create({ subject: "ada" });
    const signer = new Signer(ISSUER, [generateKeyPairSync("ed25519").privateKey]);
    const input = {
      rule: "orders",
      audience: "orders",
      identity: identityOf(session, []),
      issuedAtMs: 0,
    };

    const signed = [3_000, 3_001, 4_000, 2_000].map((expiresAtMs) =>
      signer.sign(session, { ...input, expiresAtMs }),
    );

    expect((await Promise.all(signed)).map(expiryOf)).toEqual([3_000, 3_000, 4_000, 2_000]);
  });

  it("stays verifiable while the signing key is rotated under load, until its key is removed", async () => {
    const setup = await startEdgeDeployment();
    const token = await setup.logIn();
    const verify = verifierOf(setup, { keysMaxAgeMs: 100 });
    const old = await fetchAssertion(setup, token);
    const seen = { kinds: new Set<string>(), keys: new Set<unknown>(), calls: 0, isOver: false };
    const load = Array.from({ length: 8 }, async () => {
      while (!seen.isOver) {
        const assertion = await fetchAssertion(setup, token);
        seen.kinds.add((await verify(assertion)).kind);
        seen.keys.add(decodeProtectedHeader(assertion).kid);
        seen.calls += 1;
      }
    });

    for (const files of [["a.pem", "b.pem"], ["b.pem", "a.pem"], ["b.pem"]]) {
      setup.configure({ assertions: { issuer: ISSUER, key_files: files } });
      // The JWT library expires its cached keys by the system clock, so real time has to pass.
      const [sinceMs, calls] = [Date.now(), seen.calls];
      await eventually(() => seen.calls > calls + 200 && Date.now() > sinceMs + 500);
    }
    seen.isOver = true;
    await Promise.all(load);

    expect([[...seen.kinds], seen.keys.size]).toEqual([["valid"], 2]);
    expect(await verify(old)).toEqual({ kind: "invalid", outcome: "refused" });
  });
});

describe("the assertion verifier (S-63)", () => {
  it("rejects a JWT with alg none, an HMAC signature, no expiry, or the wrong audience, issuer, type or key", async () => {
    const setup = await startEdgeDeployment();
    const genuine = await fetchAssertion(setup, await setup.logIn());
    const signingKey = createPrivateKey(readFileSync(join(setup.folder, "a.pem")));
    const other = createPrivateKey(readFileSync(join(setup.folder, "b.pem")));
    const published = Buffer.from(
      createPublicKey(signingKey).export({ format: "jwk" }).x ?? "",
      "base64url",
    );
    async function sign(
      claims: object,
      header = {},
      key: typeof signingKey | Buffer = signingKey,
    ): Promise<string> {
      return await new SignJWT(Object.assign(decodeJwt(genuine), claims))
        .setProtectedHeader({ ...decodeProtectedHeader(genuine), alg: "EdDSA", ...header })
        .sign(key);
    }
    const verify = verifierOf(setup);
    const forged = {
      none: new UnsecuredJWT(decodeJwt(genuine)).encode(),
      hmac: await sign({}, { alg: "HS256" }, published),
      audience: await sign({ aud: "mail" }),
      issuer: await sign({ iss: "https://evil.example" }),
      type: await sign({}, { typ: "JWT" }),
      key: await sign({}, { jwk: createPublicKey(other).export({ format: "jwk" }) }, other),
      expiry: await sign({ exp: undefined }),
    };

    expect((await verify(await sign({}))).kind).toBe("valid");
    for (const [what, assertion] of Object.entries(forged)) {
      expect(await verify(assertion), what).toEqual({ kind: "invalid", outcome: "refused" });
    }
    expect(await (await fetch(`${setup.url}/.well-known/jwks.json`)).text()).not.toContain('"d"');
  });

  it("checks expiry to the millisecond, and returns unavailable if it has no keys or its clock is behind", async () => {
    const setup = await startEdgeDeployment();
    const assertion = await fetchAssertion(setup, await setup.logIn());
    const endMs = expiryOf(assertion);

    expect((await verifierOf(setup, clockAt(endMs - 1))(assertion)).kind).toBe("valid");
    expect((await verifierOf(setup, clockAt(endMs + 1))(assertion)).kind).toBe("invalid");
    expect(
      (await verifierOf(setup, { ...clockAt(endMs + 999), clockToleranceMs: 1_000 })(assertion))
        .kind,
    ).toBe("valid");
    expect(await verifierOf(setup, clockAt(endMs - 2 * BOUND_MS))(assertion)).toEqual({
      kind: "unavailable",
      reason: "clock",
    });
    await setup.edge.close();
    expect(await verifierOf(setup)(assertion)).toEqual({ kind: "unavailable", reason: "keys" });
  });

  it("fetches an unavailable key set at most once per second, however many assertions arrive", async () => {
    let [fetches, nowMs] = [0, 0];
    const down = createServer((_, response) => {
      fetches += 1;
      response.writeHead(503, { connection: "close" }).end();
    });
    await once(down.listen(0, "127.0.0.1"), "listening");
    onTestFinished(() => {
      down.close();
    });
    const url = `http://127.0.0.1:${listeningPort(down.address())}`;
    const verify = verifierOf({ url }, { clock: { ...systemClock, monotonicMs: () => nowMs } });

    for (; nowMs < 2_000; nowMs += 100) {
      expect(await verify(`${btoa('{"alg":"EdDSA"}')}.e30.AAAA`)).toEqual({
        kind: "unavailable",
        reason: "keys",
      });
    }

    expect(fetches).toBe(2);
  });

  it.for([
    { clockToleranceMs: 1_001 },
    { audience: undefined },
    { issuer: undefined },
    { jwksUrl: "http://edge.internal/keys" },
  ])("rejects the invalid option %o", (options) => {
    expect(() => verifierOf({ url: ISSUER }, options as never)).toThrow(
      `Invalid ${Object.keys(options).join()}: expected`,
    );
  });
});
