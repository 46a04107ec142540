// The edge as the sidecar of `orders`. `test/external/proxies` has a whole chain behind nginx.

import { once } from "node:events";
import { get, type IncomingMessage } from "node:http";

import { readSettings } from "#server/edge/settings.ts";
import { describe, expect, it } from "vitest";

import { countCalls, createUser, delegated, rotated } from "../../kit/deployment/delegation.ts";
import { AUDIENCES, largestHeaders } from "../../kit/deployment/largest-headers.ts";
import { SIGNED_HEADER } from "../../kit/deployment/signed-sessions.ts";
import { eventually } from "../../kit/time/eventually.ts";
import { outcomeOf, scrape } from "./deployment.ts";
import { startSidecar } from "./sidecar.ts";

const MINUTE_MS = 60_000;
const APP = "https://app.example";
const FILE = {
  refuse_delegation: true,
  strip_token: true,
  cookie: { rotate_every: "1m" },
  cors: true,
  csrf: { secret_files: ["secret"], trusted_origins: [APP] },
  rules: {
    user: {},
    internal: { accept_delegation: true, attributes: ["role"] },
    payment: { accept_delegation: true, min_aal: 2 },
    public: { accept_delegation: true, session: "optional" },
  },
};

function start() {
  return startSidecar(FILE);
}

describe("a rule with accept_delegation", () => {
  it("names the token's user without a call, and leaves the headers to the service", async () => {
    const { auth, authority, headersOf } = await start();
    const headers = await headersOf();
    const calls = await countCalls(authority);

    const response = await auth("internal", { ...headers, "x-forwarded-method": "POST" });

    expect(await outcomeOf(Promise.resolve(response))).toBe("200 ada");
    expect(response.headers.get("x-session-attributes")).toBe("role=admin");
    expect(response.headers.has("x-coatcheck-credentials")).toBe(false);
    expect(await countCalls(authority)).toBe(calls);
  });

  it.for([1_024, 2_048])(
    "needs no call for %i bytes of attributes, and counts it",
    async (bytes) => {
      const { auth, authority, edge, gateway, headersOf, session } = await start();
      await gateway.update(session.sessionId, { set: { notes: "x".repeat(bytes) } });
      const headers = await headersOf();
      const calls = await countCalls(authority);

      expect(await outcomeOf(auth("internal", headers))).toBe("200 ada");

      expect(await countCalls(authority)).toBe(calls);
      expect(await scrape(edge)).toContain(
        'coatcheck_client_signed_sessions_total{result="used"} 1',
      );
    },
  );

  it.for(AUDIENCES)(
    "takes the longest signed session for $names names at /v1/validate",
    async ({ audience }) => {
      const started = await start();
      const { headers } = await largestHeaders(started, audience);
      const { authorization = "", [SIGNED_HEADER]: signed } = headers;
      const body = { token: authorization.slice("Bearer ".length), signed_session: signed };
      const calls = await countCalls(started.authority);

      expect((await started.validate("internal", body)).status).toBe(200);
      expect(await countCalls(started.authority)).toBe(calls);
    },
  );

  it("asks the authority once for a token that comes alone", async () => {
    const { auth, authority, gateway, token } = await start();
    const headers = { authorization: `bearer  ${await delegated(gateway, token)}` };
    const calls = await countCalls(authority);

    expect(await outcomeOf(auth("internal", headers))).toBe("200 ada");
    expect(await outcomeOf(auth("internal", headers))).toBe("200 ada");
    expect(await countCalls(authority)).toBe(calls + 1);
  });

  it("takes the token and its signed session at /v1/validate", async () => {
    const { authority, headersOf, validate } = await start();
    const { authorization = "", [SIGNED_HEADER]: signed } = await headersOf();
    const body = { token: authorization.slice("Bearer ".length), signed_session: signed };
    const calls = await countCalls(authority);

    expect(await (await validate("internal", body)).json()).toMatchObject({
      session: { sub: "ada" },
    });
    expect(await countCalls(authority)).toBe(calls);
    expect(await outcomeOf(validate("user", body))).toBe("403 wrong-client");
  });

  it("shows the user at /v1/me, for a service without a proxy", async () => {
    const { authority, headersOf, url } = await start();
    const headers = await headersOf();
    const calls = await countCalls(authority);

    const response = await fetch(`${url}/v1/me/internal`, { headers });

    expect(await response.json()).toMatchObject({ session: { sub: "ada" } });
    expect(await countCalls(authority)).toBe(calls);
  });

  it("does not open the other rules, even to a cached token", async () => {
    const { auth, headersOf } = await start();
    const headers = await headersOf();
    expect(await outcomeOf(auth("internal", headers))).toBe("200 ada");

    expect(await outcomeOf(auth("user", headers))).toBe("403 wrong-client");
    expect(await outcomeOf(auth("payment", headers))).toBe("403 insufficient-aal");
  });

  it("refuses a token that does not name the edge's caller, and ignores a cookie", async () => {
    const { auth, gateway, headersOf, token } = await start();
    const cookie = `__Host-session=${(await createUser(gateway)).token.reveal()}`;
    const headers = {
      ...(await headersOf(token, { audience: ["billing"] })),
      cookie,
      "user-agent": "Firefox",
    };

    expect(await outcomeOf(auth("internal", headers))).toBe("401 not-found");
    expect(await outcomeOf(auth("public", headers))).toBe("200");
    expect(await outcomeOf(auth("internal", { ...headers, ...(await headersOf()) }))).toBe(
      "200 ada",
    );
  });

  it("still accepts the user's own token, and passes it on", async () => {
    const { auth, token } = await start();
    const headers = { authorization: `Bearer ${token.reveal()}`, "user-agent": "Firefox" };

    const response = await auth("internal", headers);

    expect(await outcomeOf(Promise.resolve(response))).toBe("200 ada");
    expect(response.headers.has("x-coatcheck-credentials")).toBe(false);
    expect((await auth("user", headers)).headers.get("x-coatcheck-credentials")).toBe("replace");
  });

  it("refuses a delegation token beside another Authorization header", async () => {
    const { gateway, token, url } = await start();
    const ada = `Bearer ${await delegated(gateway, token)}`;
    const grace = `Bearer ${await delegated(gateway, (await createUser(gateway)).token)}`;

    for (const first of ["Basic YTpi", `Bearer ${token.reveal()}`, ada]) {
      const headers = { "x-forwarded-method": "GET", Authorization: [first, grace] };
      const request = get(`${url}/v1/auth/public`, { headers });
      const [response] = (await once(request, "response")) as [IncomingMessage];
      expect(response.resume().statusCode).toBe(403);
    }
  });

  it("refuses a delegation token in a preflight, which passes without a validation", async () => {
    const { auth, headersOf } = await start();
    const preflight = {
      "x-forwarded-method": "OPTIONS",
      origin: APP,
      "access-control-request-method": "PUT",
    };

    expect(await outcomeOf(auth("internal", preflight))).toBe("200");
    expect(await outcomeOf(auth("internal", { ...preflight, ...(await headersOf()) }))).toBe(
      "403 wrong-client",
    );
  });

  it("neither sets a cookie nor extends the session", async () => {
    const { auth, clock, gateway, session, token } = await start();
    const headers = {
      authorization: `Bearer ${await delegated(gateway, token, { lifetimeMs: 60 * MINUTE_MS })}`,
      cookie: `__Host-session=${token.reveal()}`,
      "user-agent": "Firefox",
    };
    const outcomes = [];

    for (let minute = 8; minute <= 32; minute += 8) {
      await clock.advance(8 * MINUTE_MS);
      const response = await auth("internal", headers);
      expect(response.headers.getSetCookie()).toEqual([]);
      outcomes.push(await outcomeOf(Promise.resolve(response)));
    }

    expect(session.idleExpiresAtMs - session.createdAtMs).toBe(30 * MINUTE_MS);
    expect(outcomes).toEqual(["200 ada", "200 ada", "200 ada", "401 expired-idle"]);
  });

  it("does not let the token log its user out", async () => {
    const { auth, headersOf, url } = await start();
    const headers = await headersOf();

    const logout = fetch(`${url}/v1/logout/internal`, { method: "POST", headers });

    expect(await outcomeOf(logout)).toBe("403 wrong-client");
    expect(await outcomeOf(auth("internal", headers))).toBe("200 ada");
  });

  it.for(["logout", "step-up"])("refuses the same headers after a %s", async (change) => {
    const { auth, gateway, headersOf, token } = await start();
    const headers = await headersOf();
    expect(await outcomeOf(auth("internal", headers))).toBe("200 ada");

    if (change === "logout") await gateway.revoke({ token }, { reason: "user-logout" });
    else await rotated(gateway, token, "privilege-change");

    await eventually(async () => (await auth("internal", headers)).status === 401);
  });

  it.for([
    { strip_token: true },
    { strip_token: false },
    { refuse_delegation: true },
    { refuse_delegation: false },
    { audience: "shop" },
  ])("cannot have %j", (keys) => {
    const file = { tenant: "acme", rules: { internal: { accept_delegation: true, ...keys } } };

    expect(() => readSettings(JSON.stringify(file), String)).toThrow(
      "a rule without strip_token, refuse_delegation and audience, because it has accept_delegation",
    );
  });

  it("has no top-level key", () => {
    const file = { tenant: "acme", accept_delegation: true, rules: { user: {} } };

    expect(() => readSettings(JSON.stringify(file), String)).toThrow("accept_delegation");
  });
});
