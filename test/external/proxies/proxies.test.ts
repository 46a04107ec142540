// Runs the same tests on each shipped configuration, with its real proxy and a Python service.

import { once } from "node:events";
import { createServer, type IncomingMessage, request } from "node:http";

import { identityHeaders } from "#server/edge/identity.ts";
import { beforeAll, beforeEach, describe, expect, it } from "vitest";
import { WebSocket } from "ws";

import { deployment, suiteDeployment } from "../../kit/deployment/vitest.ts";
import { listeningPort } from "../../kit/process/free-port.ts";
import { print } from "../../kit/process/print.ts";
import {
  type Ports,
  PROXIES,
  type ProxyName,
  startProxy,
} from "../../kit/reverse-proxies/start-proxy.ts";
import { eventually } from "../../kit/time/eventually.ts";
import {
  ALL_PROXIES,
  type HttpResponse,
  BOUND_MS,
  importedCookie,
  startHttpServer,
  send,
  type HttpRequest,
  startEdgeProcess,
  startBackend,
} from "./backend.ts";

const IDENTITY = Object.keys(identityHeaders());
const ROUTES = ["/", "/public/", "/payment", "/login"];
const COOKIES = [
  "__Host-session",
  "__Host-session-csrf",
  "__Secure-session-recovery",
  "connect.sid",
];
const EVIL_ORIGIN = "https://evil.example";
const CLOSED_PORT = 1;

const backend = await startBackend(suiteDeployment());
beforeEach(async () => {
  backend.authorityLink.heal();
  const token = await backend.logIn();
  await eventually(
    async () => (await send(backend.ports.http, "/v1/me/user", { token })).verdict === "200",
  );
});

/** Starts a proxy that ends with the test, and returns its port. */
async function startTestProxy(name: ProxyName, ports: Partial<Ports> = {}): Promise<number> {
  const { port, child } = await startProxy(backend, name, { ...backend.ports, ...ports });
  deployment.adopt(child);
  return port;
}

function cookiesIn({ headers }: HttpResponse): string[] {
  return (headers["set-cookie"] ?? []).map((cookie) => cookie.replace(/=.*/, "")).sort();
}

function bearer(token: string): { authorization: string } {
  return { authorization: `Bearer ${token}` };
}

function expectRefusal({ verdict, headers, json }: HttpResponse, expected: string): void {
  expect(verdict).toBe(expected);
  expect(json["message"]).toMatch(/\w/);
  expect(headers).toMatchObject({
    "content-type": "application/json",
    "cache-control": "no-store",
    ...(expected.startsWith("401") && { "www-authenticate": "Bearer" }),
    ...(expected.startsWith("503") && { "retry-after": "1" }),
  });
}

describe.each(ALL_PROXIES)("%s", (name) => {
  // docs/operations/edge-proxy.md lists Traefik's limitations.
  const isTraefik = name === "Traefik";
  let port: number;
  beforeAll(async () => {
    ({ port } = await startProxy(backend, name, backend.ports));
  });

  async function verdictOf(path: string, options?: HttpRequest): Promise<string> {
    return (await send(port, path, options)).verdict;
  }

  it("forwards every field of a large session, and the request body", async () => {
    const [note, body] = ["ä".repeat(2_000), "x".repeat(200_000)];
    const token = await backend.logIn({
      ...{
        subject: "{env.HOME}$host",
        clientId: "web",
        actor: "help",
        aal: 2,
        amr: ["pwd", "otp"],
      },
      ...{ authenticatedAtMs: 1_700_000_000_000, attributes: { note } },
    });

    const { json } = await send(port, "/", { method: "POST", headers: bearer(token), body });

    expect(json["body"]?.length).toBe(body.length);
    expect(json).toMatchObject({
      X_SESSION_ID: token.slice(4, 28),
      X_SESSION_SUBJECT: "%7Benv.HOME%7D%24host",
      X_SESSION_TENANT: "acme",
      X_SESSION_CLIENT: "web",
      X_SESSION_AAL: "2",
      X_SESSION_AMR: "pwd,otp",
      X_SESSION_AUTH_TIME: "1700000000",
      X_SESSION_ACTOR: "help",
      X_SESSION_ATTRIBUTES: `note=${encodeURIComponent(note)}`,
      verdict: "valid for {env.HOME}$host",
    });
  });

  it("forwards an authorized request without waiting for its body", async () => {
    const arrived: IncomingMessage[] = [];
    const proxyPort = await startTestProxy(name, {
      service: await startHttpServer((incoming) => arrived.push(incoming)),
    });
    const user = bearer(await backend.logIn());

    for (const framing of [{ "content-length": 1 }, { "transfer-encoding": "chunked" }]) {
      request(`http://127.0.0.1:${proxyPort}/`, {
        method: "POST",
        headers: { ...user, ...framing },
      })
        .on("error", () => undefined)
        .flushHeaders();
    }

    await eventually(() => arrived.length === 2);
    expect(arrived.map(({ headers }) => headers["x-session-tenant"])).toEqual(["acme", "acme"]);
  });

  it("logs no token and no assertion if the service drops the connection", async () => {
    const service = await startHttpServer(({ url, socket }, response) => {
      if (url === "/late") response.write("a", () => socket.destroy());
      else socket.destroy();
    });
    const { port: proxyPort, child } = await startProxy(backend, name, {
      ...backend.ports,
      service,
    });
    const token = await backend.logIn();

    await expect(send(proxyPort, "/late", { token })).rejects.toThrow();
    expect((await send(proxyPort, "/", { token })).verdict).toMatch(/^50[023]$/);

    await child.kill();
    expect(child.stdout + child.stderr).not.toMatch(/cc1_|eyJ/);
  });

  it("denies by default, and distinguishes 401 from 403", async () => {
    const token = await backend.logIn();

    for (const path of ["/", "/a.html", "/publicity", "/PUBLIC/", "/login/a", "/?/public/"]) {
      expectRefusal(await send(port, path), "401 no-token");
    }
    expectRefusal(await send(port, "/", { method: "POST", body: "a" }), "401 no-token");
    expectRefusal(await send(port, "/payment", { token }), "403 insufficient-aal");
  });

  it("passes no forged identity on any route, in any spelling (S-62)", async () => {
    const token = await backend.logIn({ subject: "ada", aal: 2, authenticatedAtMs: Date.now() });
    const spellings = IDENTITY.flatMap((header) => [
      header.toUpperCase(),
      header.replaceAll("-", "_"),
      header.replace("n-", "n_"),
      header.replaceAll("-", "."),
    ]);
    const headers = Object.fromEntries(spellings.map((header) => [header, ["forged", "forged"]]));

    for (const path of ROUTES) {
      const [user, anonymous] = [
        await send(port, path, { token, headers }),
        await send(port, path, { headers }),
      ];

      expect(user.verdict).toBe("200");
      expect(user.json["X_SESSION_SUBJECT"]).toBe(path === "/login" ? undefined : "ada");
      expect(JSON.stringify(user.json)).not.toContain("forged");
      expect(anonymous.verdict).toBe(/public|login/.test(path) ? "200" : "401 no-token");
      expect(JSON.stringify(anonymous.json)).not.toMatch(/X.SESSION/);
    }
  });

  it("lets no client drop a header by Connection, or add one as a trailer", async () => {
    const token = await backend.logIn({ subject: "ada", actor: "help" });
    const headers = {
      ...bearer(token),
      connection: "close, X-Session-Actor,x-session-subject",
      trailer: "x-session-subject",
      "transfer-encoding": "chunked",
    };

    const { json } = await send(port, "/", {
      method: "POST",
      headers,
      body: "a",
      trailers: { "x-session-subject": "forged" },
    });

    expect(json).toMatchObject({ X_SESSION_SUBJECT: "ada", X_SESSION_ACTOR: "help" });
    expect(json["body"]).not.toContain("forged");
  });

  it("ignores a forged method, host and address in X-Forwarded headers", async () => {
    const bound = { subject: "bob", policy: "bound" };
    const token = await backend.logIn({ ...bound, device: { ipAddress: "127.0.0.1" } });
    const forged = {
      "x-forwarded-method": "GET",
      "x-forwarded-host": "evil.example",
      "x-forwarded-for": "192.0.2.1",
    };

    for (const path of ["/", "/session/logout"]) {
      const post = { method: "POST", token };
      const origin = `http://127.0.0.1:${port}`;
      expect(await verdictOf(path, { ...post, headers: { ...forged, origin: EVIL_ORIGIN } })).toBe(
        "403 cross-origin",
      );
      expect(await verdictOf(path, { ...post, headers: { ...forged, origin } })).toBe(
        "403 csrf-token",
      );
    }
    for (const path of ["/", "/session/me"]) {
      const stolen = await backend.logIn({ ...bound, device: { ipAddress: "192.0.2.1" } });
      expect(await verdictOf(path, { token: stolen, headers: forged })).toBe(
        "401 binding-mismatch",
      );
    }
    expect((await send(port, "/", { token, headers: forged })).json).toMatchObject({
      X_FORWARDED_FOR: "127.0.0.1",
      X_FORWARDED_HOST: `127.0.0.1:${port}`,
    });
  });

  it("applies a path's rule however the path is encoded", async () => {
    const token = await backend.logIn();
    const obfuscatedPaths = String.raw`/public/../payment /public/%2e%2E/payment /public/.%2e/payment
      /public/..%2fpayment /public%2f..%2fpayment /public/..;/payment /public/..\payment
      /public/%252e%252e/payment /public/.%09./payment /payment/../public/ /payment/..%2fpublic/
      //payment /./payment /;a/payment /payment;a /%70ayment /pay%4Dent /PAYMENT /payment.json
      /payment#/../public/ /login/../payment /public/ÿ/../../payment /%70ayment/ÿ /public/.. /%70ublic/
      http://127.0.0.1:${port}/public/../payment x:http://a/payment http:payment`;
    const headers = { "x-forwarded-uri": "/", connection: "close, x-forwarded-uri" };

    for (const path of obfuscatedPaths.split(/\s+/)) {
      const { verdict, json } = await send(port, path, { token, headers });
      // Traefik normalizes some paths, and forwards the path that it matched.
      if (isTraefik && verdict === "200") expect(["/", "/public/"], path).toContain(json["path"]);
      else
        expect(["400", "400 bad-request", "418", "403 insufficient-aal"], path).toContain(verdict);
    }
    expect(await verdictOf("/public/.a/b%20%C3%A4%40.c?to=http://a/../%2f;")).toBe("200");
  });

  it("forwards every Set-Cookie with no-store, whatever the status", async () => {
    const query = "set-cookie=own%3D1&cache-control=max-age%3D60&cdn-cache-control=max-age%3D60";
    const rows = [
      [port, "/payment", /^403 insufficient-aal/, COOKIES],
      [port, `/public/?${query}`, /^200/, [...COOKIES, "own"]],
      [port, `/public/?${query}&status=500`, /^500/, [...COOKIES, "own"]],
      [await startTestProxy(name, { service: CLOSED_PORT }), "/public/", /^50[23]$/, COOKIES],
    ] as const;

    for (const [to, path, verdict, cookies] of rows) {
      const response = await send(to, path, { headers: { cookie: await importedCookie(backend) } });

      expect(response.verdict).toMatch(verdict);
      expect(cookiesIn(response), path).toEqual(cookies);
      expect(response.headers["cache-control"], path).toContain("no-store");
      if (path.includes(query)) expect(response.headers["cdn-cache-control"]).toContain("no-store");
      expect(Object.keys(response.headers).join()).not.toMatch(/x-coatcheck|x-session/);
    }
    const login = await send(port, "/login?set-cookie=__Host-session%3Dnew", {
      headers: { cookie: await importedCookie(backend) },
    });
    expect(login.headers["set-cookie"]).toEqual(["__Host-session=new"]);
  });

  it("preserves the service's status, and its Cache-Control if it sets one", async () => {
    const headers = bearer(await backend.logIn());

    for (const status of ["200", "401", "403", "404", "500", "502", "503"]) {
      const response = await send(port, `/?status=${status}&cache-control=private`, { headers });
      expect(response).toMatchObject({
        verdict: status,
        headers: { "cache-control": isTraefik ? "no-store" : "private" },
        json: { X_SESSION_TENANT: "acme" },
      });
    }
    expect((await send(port, "/", { headers })).headers["cache-control"]).toBe("no-store");
    expect((await send(port, "/public/")).headers["cache-control"]).toBe(
      isTraefik ? "no-store" : undefined,
    );
  });

  it("passes a user's WebSocket, none from another site, and no other upgrade", async () => {
    const cookie = `__Host-session=${await backend.logIn({ subject: "ada" })}`;
    async function firstMessage(headers: Record<string, string>): Promise<string> {
      const socket = new WebSocket(`ws://127.0.0.1:${port}/`, { headers });
      const message = String((await once(socket, "message"))[0]);
      socket.terminate();
      return message;
    }

    expect(await firstMessage({ cookie, "x-session-subject": "forged" })).toBe("ada");
    await expect(firstMessage({ cookie, origin: EVIL_ORIGIN })).rejects.toThrow("403");
    await expect(firstMessage({})).rejects.toThrow("401");
    for (const upgrade of ["h2c", ["h2c", "websocket"]]) {
      const { json } = await send(port, "/public/", {
        headers: { connection: "upgrade", Upgrade: upgrade },
      });
      expect(json["UPGRADE"] ?? "").not.toContain("h2c");
    }
  });

  it("exposes only the edge's /session/me, /session/logout and JWKS", async () => {
    const token = await backend.logIn({ subject: "ada" });
    const post = { method: "POST", headers: bearer(token), body: JSON.stringify({ token }) };
    expect((await send(port, "/session/me?a", { token })).json).toMatchObject({
      session: { sub: "ada" },
    });
    expect((await send(port, "/.well-known/jwks.json")).json["keys"]).toHaveLength(1);

    for (const start of ["/v1", "/_edge/v1", "/session", "/session/me/../../v1"]) {
      for (const end of ["/auth", "/auth/user", "/validate", "/validate/user"]) {
        const { headers, json } = await send(port, start + end, post);
        expect(headers["x-session-id"] ?? json["session"], start + end).toBeUndefined();
      }
    }

    expect(await verdictOf("/session/logout", post)).toBe("204");
    const after = await send(port, "/session/me", { token });
    expectRefusal(after, "401 revoked");
    expect(cookiesIn(after)).toEqual(["__Host-session", "__Host-session-csrf"]);
  });

  it("reuses its connection to the edge, even after refusals", async () => {
    const protocol = name === "Envoy" ? "grpc" : "http";
    const edgeLink = await deployment.startProxy({ port: backend.ports[protocol] });
    const proxyPort = await startTestProxy(name, { [protocol]: edgeLink.port });

    for (let round = 0; round < 10; round += 1) {
      expect((await send(proxyPort, "/public/", { method: "POST", body: "a" })).verdict).toBe(
        "200",
      );
      expect((await send(proxyPort, "/")).verdict).toBe("401 no-token");
    }

    // A request may arrive just before the previous one releases its connection.
    expect(edgeLink.acceptedCount).toBeLessThanOrEqual(2);
  });

  it("fails closed on an unexpected response from the edge", async () => {
    let status = 0;
    const brokenEdge = createServer((_, response) => response.writeHead(status).end());
    await once(brokenEdge.listen(0, "127.0.0.1"), "listening");
    backend.defer(() => brokenEdge.close());
    // The authority speaks gRPC, but has no such method.
    const proxyPort = await startTestProxy(name, {
      http: listeningPort(brokenEdge.address()),
      grpc: backend.authorityLink.port,
    });

    for (status of [302, 400, 404, 431, 500]) {
      const response = await send(proxyPort, "/public/");
      if (isTraefik) expect(response.verdict).toBe(String(status));
      else expectRefusal(response, "503 unavailable");
    }
    brokenEdge.close().closeAllConnections();
    expect((await send(proxyPort, "/public/")).verdict).toBe(isTraefik ? "500" : "503 unavailable");
  });

  it("refuses a revoked session as soon as the edge receives the event", async () => {
    const times = [];
    for (let round = 0; round < 9; round += 1) {
      const token = await backend.logIn({ subject: name });
      expect(await verdictOf("/", { token })).toBe("200");

      await backend.sessions.revokeSubject(name);
      const { response, afterMs } = await firstRefusal(port, token, performance.now());

      expectRefusal(response, "401 revoked");
      times.push(Math.ceil(afterMs));
    }
    // Without the stream each round would wait for the next Sync, a third of L.
    expect(times.toSorted((one, other) => one - other)[4]).toBeLessThan(BOUND_MS / 6);
    print(`${name}: refused ${times.join(", ")} ms after the revocation`);
  });
});

/** Repeats a request until it is refused. No request sent after the bound may pass. */
async function firstRefusal(
  port: number,
  token: string,
  revokedAtMs: number,
): Promise<{ response: HttpResponse; afterMs: number; lastPassedMs: number }> {
  let lastPassedMs = 0;
  const response = await eventually(async () => {
    const sentMs = performance.now() - revokedAtMs;
    const next = await send(port, "/", { token });
    if (next.verdict !== "200") return next;
    lastPassedMs = sentMs;
    return false;
  });
  expect(lastPassedMs).toBeLessThan(BOUND_MS);
  return { response, afterMs: performance.now() - revokedAtMs, lastPassedMs };
}

describe("every proxy", () => {
  it("refuses a revoked session within the bound while the edge is cut off", async () => {
    const proxies = await Promise.all(
      ALL_PROXIES.map(async (name) => ({ name, port: await startTestProxy(name) })),
    );
    const token = await backend.logIn({ subject: "cut" });
    for (const { port } of proxies) expect((await send(port, "/", { token })).verdict).toBe("200");

    backend.authorityLink.blackhole();
    await backend.sessions.revokeSubject("cut");

    const revokedAtMs = performance.now();
    await Promise.all(
      proxies.map(async ({ name, port }) => {
        const { response, lastPassedMs } = await firstRefusal(port, token, revokedAtMs);
        expectRefusal(response, "503 unavailable");
        expect(cookiesIn(response)).not.toContain("__Host-session");
        print(`${name}, cut off: last passed after ${Math.ceil(lastPassedMs)} of ${BOUND_MS} ms`);
      }),
    );
  });

  it("except Traefik responds with 503 while the edge is frozen, and when it is killed", async () => {
    const edge = await startEdgeProcess(backend);
    const ports = await Promise.all(PROXIES.map((name) => startTestProxy(name, edge)));
    const token = await backend.logIn({ subject: "ada", aal: 2, authenticatedAtMs: Date.now() });
    const paths = ["/", "/public/", "/payment", "/session/me", "/.well-known/jwks.json"];
    async function requestAll(): Promise<HttpResponse[]> {
      return await Promise.all(
        ports.flatMap((port) => paths.map((path) => send(port, path, { token }))),
      );
    }
    async function allPass(): Promise<boolean> {
      return (await requestAll()).every(({ verdict }) => verdict === "200");
    }
    await eventually(allPass);

    edge.child.pause();
    const frozen = await requestAll();
    edge.child.resume();
    await eventually(allPass);
    edge.child.pause();
    const inFlight = requestAll();
    await Promise.all(ports.map((port) => send(port, "/login")));
    await edge.child.kill();

    for (const response of [...frozen, ...(await inFlight), ...(await requestAll())]) {
      expectRefusal(response, "503 unavailable");
    }
  });
});

describe("a Python service that is called without the proxy", () => {
  /** Returns a function that resends an assertion that the service has just accepted. */
  async function replayFor(subject: string): Promise<() => Promise<string | undefined>> {
    const [port, token] = [await startTestProxy("nginx"), await backend.logIn({ subject })];
    return await eventually(async () => {
      const { json } = await send(port, "/", { token });
      const headers = { "x-session-assertion": json["X_SESSION_ASSERTION"] };
      async function replay(): Promise<string | undefined> {
        return (await send(backend.ports.service, "/", { headers })).json["verdict"];
      }
      return (await replay()) === `valid for ${subject}` && replay;
    });
  }

  it("refuses the assertion of a revoked session after L (S-63)", async () => {
    const replay = await replayFor("eve");

    await backend.sessions.revokeSubject("eve");

    const endsAtMs = performance.now() + BOUND_MS;
    await eventually(async () => performance.now() >= endsAtMs || (await replay()) === "expired");
    expect(await replay()).toBe("expired");
  });

  it("refuses it once EVERYWHERE has returned", async () => {
    const replay = await replayFor("mallory");

    await backend.sessions.revokeSubject("mallory", { propagation: "everywhere" });

    expect(await replay()).toBe("expired");
  });
});
