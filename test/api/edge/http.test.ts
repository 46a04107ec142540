import { Validator } from "@seriousme/openapi-schema-validator";
import { describe, expect, it } from "vitest";

import { eventually } from "../../kit/time/eventually.ts";
import { BOUND_MS, outcomeOf, scrape, startEdgeDeployment } from "./deployment.ts";

function identityIn({ headers }: Response): Record<string, string> {
  return Object.fromEntries([...headers].filter(([name]) => name.startsWith("x-session-")));
}

describe("forward-auth", () => {
  it("always returns the same identity headers, escaped, and empty without a session (S-62)", async () => {
    const { auth, logIn } = await startEdgeDeployment();
    const token = await logIn({
      ...{ subject: " adä%{x}", clientId: "web", actor: "help@desk", aal: 2, amr: ["pwd", "otp"] },
      ...{ authenticatedAtMs: 1_700_000_000_900, attributes: { locale: "de&x=1", cart: "hat" } },
    });

    const identity = identityIn(await auth("user", token));

    expect(identity).toEqual({
      "x-session-id": token.slice(4, 28),
      "x-session-subject": "%20ad%C3%A4%25%7Bx%7D",
      "x-session-tenant": "acme",
      "x-session-client": "web",
      "x-session-aal": "2",
      "x-session-amr": "pwd,otp",
      "x-session-auth-time": "1700000000",
      "x-session-actor": "help@desk",
      "x-session-attributes": "locale=de%26x%3D1",
      "x-session-assertion": "",
      "x-session-stale": "",
    });
    expect(identityIn(await auth("public", "", identity))).toEqual(
      Object.fromEntries(Object.keys(identity).map((name) => [name, ""])),
    );
  });

  it("checks a session against the requested rule, and distinguishes 401 from 403", async () => {
    const rules = {
      ...{
        user: {},
        cart: { session: "any" },
        strong: { min_aal: 2 },
        recent: { max_auth_age: "10m" },
      },
      ...{ otp: { required_amr: ["otp"] }, tv: { clients: ["tv"] }, other: { tenant: "globex" } },
    };
    const { auth, logIn } = await startEdgeDeployment({ rules });
    const [weak, visitor] = [await logIn(), await logIn({ anonymous: true })];
    const good = await logIn({
      subject: "bob",
      aal: 2,
      amr: ["otp"],
      clientId: "tv",
      authenticatedAtMs: Date.now(),
    });

    expect(await outcomeOf(auth("user"))).toBe("401 no-token");
    expect(await outcomeOf(auth("user", visitor))).toBe("401 anonymous");
    expect(await outcomeOf(auth("cart", visitor))).toBe("200");
    expect(await outcomeOf(auth("cart"))).toBe("401 no-token");
    expect(await outcomeOf(auth("strong?/v1/auth/user", weak))).toBe("403 insufficient-aal");
    expect(await outcomeOf(auth("recent", weak))).toBe("403 authentication-too-old");
    expect(await outcomeOf(auth("otp", weak))).toBe("403 insufficient-aal");
    expect(await outcomeOf(auth("tv", weak))).toBe("403 wrong-client");
    expect(await outcomeOf(auth("other", good))).toBe("401 not-found");
    for (const rule of ["strong", "recent", "otp", "tv"]) {
      expect(await outcomeOf(auth(rule, good))).toBe("200 bob");
    }
  });

  it("responds with 503 to an unknown rule or a missing method, and logs each cause once", async () => {
    const { auth, logIn, loggedCauses, edge } = await startEdgeDeployment();
    const token = await logIn();

    expect(await outcomeOf(auth("constructor", token))).toBe("503 unavailable");
    expect(await outcomeOf(auth("", token))).toBe("503 unavailable");
    expect(await outcomeOf(auth("user", token, { "x-forwarded-method": "" }))).toBe(
      "503 unavailable",
    );

    expect(loggedCauses).toEqual([
      "the proxy requested a rule that is not in the edge's configuration file",
      "the proxy did not name a rule, and proxy.default_rule is not set",
      "the proxy did not send the X-Forwarded-Method header",
    ]);
    expect(await scrape(edge)).toContain(
      'coatcheck_edge_decisions_total{rule="",code="unavailable"} 2',
    );
  });

  it("rejects an X-Forwarded-Uri that does not begin with a slash", async () => {
    const { auth } = await startEdgeDeployment();

    expect(await outcomeOf(auth("public", "", { "x-forwarded-uri": "/a" }))).toBe("200");
    expect(await outcomeOf(auth("public", "", { "x-forwarded-uri": "http://a/payment" }))).toBe(
      "400 bad-request",
    );
  });

  it("rejects a revoked session and clears its cookie, also in the headers for nginx", async () => {
    const { auth, logIn, sessions } = await startEdgeDeployment();
    const token = await logIn();
    expect(await outcomeOf(auth("user", token))).toBe("200 ada");

    await sessions.revokeSubject("ada", { reasonUser: "Tschüß 👋" });
    await eventually(async () => (await outcomeOf(auth("public", token))) === "200");

    const { headers } = await auth("user", token);
    expect(headers.get("set-cookie")).toContain("__Host-session=; Max-Age=0");
    expect(headers.get("x-coatcheck-cookie-1")).toBe(headers.get("set-cookie"));
    expect(JSON.parse(headers.get("x-coatcheck-refusal") ?? "")).toEqual({
      code: "revoked",
      message: "Tschüß 👋",
    });
  });

  it("keeps public routes accessible to a browser whose cookie names an unknown session", async () => {
    const { auth } = await startEdgeDeployment();
    let token = await (await startEdgeDeployment()).logIn();

    // This loop makes more requests than the authority's misses_per_session_max allows.
    for (let asked = 0; asked < 8; asked += 1) {
      const { status, headers } = await auth("public", token);
      expect(status).toBe(200);
      if (headers.get("set-cookie")?.startsWith("__Host-session=;") === true) token = "";
    }
  });

  it("serves cached sessions during an outage, and responds with 503 after the staleness bound", async () => {
    const { auth, logIn, tcpProxy, clock } = await startEdgeDeployment();
    const token = await logIn();
    await auth("user", token);
    tcpProxy.cut();
    expect(await outcomeOf(auth("user", token))).toBe("200 ada");

    clock.shiftMs += BOUND_MS;

    const { status, headers } = await auth("public", token);
    expect([status, headers.get("retry-after"), headers.get("set-cookie")]).toEqual([
      503,
      "1",
      null,
    ]);
    expect(await outcomeOf(auth("public"))).toBe("200");
  });

  it("checks the client's method, host, WebSocket handshake and address, not the proxy's", async () => {
    const { auth, logIn } = await startEdgeDeployment({
      rules: { user: {}, hook: { csrf: false } },
    });
    const token = await logIn();
    const bound = await logIn({
      subject: "bob",
      policy: "bound",
      device: { ipAddress: "192.0.2.1" },
    });
    const post = { "x-forwarded-method": "POST", "x-forwarded-host": "shop.example" };
    const origin = "https://evil.example";

    expect(await outcomeOf(auth("user", token, { ...post, origin }))).toBe("403 cross-origin");
    expect(await outcomeOf(auth("user", token, { "sec-websocket-version": "13", origin }))).toBe(
      "403 cross-origin",
    );
    expect(await outcomeOf(auth("user", token, { ...post, origin: "https://shop.example" }))).toBe(
      "200 ada",
    );
    expect(await outcomeOf(auth("hook", token, { ...post, origin }))).toBe("200 ada");
    expect(await outcomeOf(auth("user", bound, { "x-forwarded-for": "10.0.0.1, 192.0.2.1" }))).toBe(
      "200 bob",
    );
    expect(await outcomeOf(auth("user", bound, { "x-forwarded-for": "192.0.2.1, 10.0.0.1" }))).toBe(
      "401 binding-mismatch",
    );
  });

  it("rotates tokens and requires CSRF tokens, as the web adapters do", async () => {
    const { auth, logIn, clock } = await startEdgeDeployment({
      cookie: { rotate_every: "1m" },
      csrf: { secret_files: ["b.pem"] },
    });
    const token = await logIn();
    await auth("user", token);
    clock.shiftMs += 60_000;

    const { headers } = await auth("orders", token);

    const [next, csrf = ""] = headers.getSetCookie().map((cookie) => cookie.split(/[=;]/)[1]);
    const post = { "x-forwarded-method": "POST" };
    expect(next).not.toBe(token);
    expect(headers.get("x-session-assertion")).toMatch(/^ey/);
    expect(await outcomeOf(auth("user", next, post))).toBe("403 csrf-token");
    expect(await outcomeOf(auth("user", next, { ...post, "x-csrf-token": csrf }))).toBe("200 ada");
  });
});

describe("the edge's JSON endpoints", () => {
  it("validates a token, and rejects a malformed body", async () => {
    const { url, logIn } = await startEdgeDeployment();
    const body = JSON.stringify({ token: await logIn() });
    async function validate(sent: string): Promise<Response> {
      return await fetch(`${url}/v1/validate/orders`, { method: "POST", body: sent });
    }

    expect(await (await validate(body)).text()).toMatch(/"sub":"ada".*"assertion":"ey/);
    const nulls = body.replace("{", '{"ip_address":null,"user_agent":null,"signed_session":null,');
    expect((await validate(nulls)).status).toBe(200);
    expect(await outcomeOf(validate('{"token":"cc1_"}'))).toBe("401 malformed");
    for (const wrong of ["", "null", '{"token":1}', body + " ".repeat(20_000)]) {
      expect(await outcomeOf(validate(wrong))).toBe("400 bad-request");
    }
    expect(await (await validate("null")).text()).toContain("at most 16384 bytes (received 4)");
  });

  it("never returns an assertion to the user, and logs out only on a same-origin POST", async () => {
    const { url, logIn, sessions } = await startEdgeDeployment();
    const token = await logIn();
    const headers = { cookie: `__Host-session=${token}` };
    const logout = `${url}/v1/logout/user`;
    expect(await outcomeOf(fetch(logout, { headers }))).toBe("405 bad-request");
    expect(await (await fetch(logout)).text()).toContain("Use the method POST");
    expect(
      await outcomeOf(
        fetch(logout, { method: "POST", headers: { ...headers, origin: "https://evil.example" } }),
      ),
    ).toBe("403 cross-origin");
    expect(await (await fetch(`${url}/v1/me/orders`, { headers })).json()).toEqual({
      session: {
        sid: token.slice(4, 28),
        sub: "ada",
        tenant: "acme",
        client_id: "",
        aal: 0,
        amr: [],
        attributes: {},
      },
    });

    const done = await fetch(logout, { method: "POST", headers });

    expect([done.status, done.headers.get("set-cookie")]).toEqual([
      204,
      expect.stringContaining("Max-Age=0"),
    ]);
    expect(await sessions.validate(token)).toMatchObject({ outcome: "revoked" });
  });

  it("serves a valid OpenAPI document whose paths exist, and a page that lists every header", async () => {
    const { url, auth } = await startEdgeDeployment();
    const validator = new Validator();
    const page = await (await fetch(`${url}/docs`)).text();

    expect(await validator.validate(await (await fetch(`${url}/openapi.yaml`)).text())).toEqual({
      valid: true,
    });

    const { paths } = validator.specification as {
      paths: Record<string, Record<string, { responses: object }>>;
    };
    for (const [path, methods] of Object.entries(paths)) {
      for (const [method, { responses }] of Object.entries(methods)) {
        const { status } = await fetch(url + path.replace("{rule}", "user"), { method });
        expect(Object.keys(responses), path).toContain(String(status));
      }
    }
    expect(page.match(/x-session-[a-z-]+/g)?.sort()).toEqual(
      Object.keys(identityIn(await auth("public"))),
    );
  });
});
