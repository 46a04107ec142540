import { connect } from "node:net";
import { text } from "node:stream/consumers";

import { systemClock } from "#server/base/clock.ts";
import { connect as connectTo } from "#server/cli/common/connection.ts";
import { sdkOptions } from "#server/cli/common/credentials.ts";
import { RevocationFeed } from "#server/console/feed.ts";
import { describe, expect, it, onTestFinished } from "vitest";

import { deployment } from "../../kit/deployment/vitest.ts";
import { runCli } from "../../kit/process/run-cli.ts";
import { eventually } from "../../kit/time/eventually.ts";
import { KEYS, startConsole, startConsoleAuthority } from "./deployment.ts";
import { open, send, type SendOptions } from "./http.ts";

async function start() {
  const backend = await startConsoleAuthority();
  const running = await startConsole(["--target", backend.authority.address]);
  return { ...running, ...(await open(running)), shop: backend.service("shop") };
}

const REVOKE = { tenant: "acme", subject: "ada", reason: "ADMIN", note: "", requestId: "1" };

describe("the console's server", () => {
  it("changes nothing for a request without the key, from another origin or for another host", async () => {
    const { port, secret, headers, shop } = await start();
    const { session } = await shop.create({ subject: "ada" });
    const body = JSON.stringify(REVOKE);
    const refused: [number, SendOptions][] = [
      [401, {}],
      [401, { headers: { authorization: `Bearer ${secret}` } }],
      [401, { headers: { cookie: headers.authorization } }],
      [403, { headers: { ...headers, origin: "https://example.org" } }],
      [403, { headers: { ...headers, origin: "http://127.0.0.1:1" } }],
      [403, { headers: { ...headers, origin: "null" } }],
      [403, { headers: { ...headers, "sec-fetch-site": "same-site" } }],
      [403, { headers: { ...headers, host: `example.org:${port}` } }],
      [403, { headers: { ...headers, host: `localhost.example.org:${port}` } }],
      [404, { headers, method: "PUT" }],
      [400, { headers, body: "{" }],
      [400, { headers, body: JSON.stringify({ ...REVOKE, session: session.sessionId }) }],
      [400, { headers, body: body + " ".repeat(20_000) }],
      [400, { headers: { ...headers, "transfer-encoding": "chunked" } }],
    ];

    for (const [status, sent] of refused) {
      const response = await send(port, "/api/revoke", { body, ...sent });
      expect(response.status, JSON.stringify(sent).slice(0, 200)).toBe(status);
      expect(response.headers).not.toHaveProperty("access-control-allow-origin");
    }

    expect((await shop.get(session.sessionId)).state).toBe("active");
    const tunnel = { ...headers, host: "localhost:9000", origin: "http://localhost:9000" };
    expect((await send(port, "/api/revoke", { body, headers: tunnel })).status).toBe(200);
    expect((await shop.get(session.sessionId)).state).toBe("revoked");
  });

  it("accepts each launch link once, serves only its own files and bounds its connections", async () => {
    const { port, secret, key, child, headers } = await start();

    const again = { headers: { authorization: `Bearer ${secret}` } };
    expect((await send(port, "/api/open", again)).status).toBe(401);
    const [, next = ""] = await child.waitForLine(new RegExp(`#secret=(?!${secret})(\\w+)`));
    expect((await open({ port, secret: next })).key).toBe(key);
    expect(child.stdout + child.stderr).not.toContain(key);

    const page = await send(port, "/", { method: "GET" });
    expect(page.headers["content-security-policy"]).toMatch(
      /default-src 'none'.*frame-ancestors 'none'.*require-trusted-types-for 'script'/,
    );
    expect(page.headers["content-security-policy"]).not.toContain("unsafe");
    expect(page.headers).not.toHaveProperty("set-cookie");
    for (const path of ["/page/../console.js", "/api/info", "//", "/%"]) {
      expect((await send(port, path, { method: "GET", headers })).status, path).toBe(404);
    }
    expect((await send(port, "/api/constructor", { headers, body: "{}" })).status).toBe(404);
    const rebound = { method: "GET", headers: { host: "example.org" } };
    expect((await send(port, "/", rebound)).status).toBe(403);

    // An accepted connection always gets a response, at least a timeout.
    const sockets = Array.from({ length: 70 }, () => connect(port, "127.0.0.1"));
    const firstToEnd = await Promise.race(sockets.map((socket) => text(socket).catch(() => "")));
    for (const socket of sockets) socket.destroy();
    expect(firstToEnd).toBe("");
  });

  it("keeps the latest 200 revocations, and pages through the audit trail without loss", async () => {
    const { call, shop } = await start();
    await call("revocations");

    for (let index = 0; index < 205; index += 1) {
      const { token } = await shop.create({ subject: `user-${index}` });
      await shop.revoke({ token });
    }

    await eventually(async () => (await call("revocations"))["discarded"] === 5);
    expect((await call("revocations"))["rows"]).toHaveLength(200);
    const filter = { tenant: "acme", subject: "", sessionId: "", maxAgeMs: 3_600_000 };
    const ids: string[] = [];
    let cursor = "";
    do {
      const page = await call("audit", { ...filter, cursor });
      ids.push(...(page["rows"] as { eventId: string }[]).map(({ eventId }) => eventId));
      cursor = page["next"] as string;
    } while (cursor !== "");
    expect([ids.length, new Set(ids).size]).toEqual([410, 410]);
  });

  it("drops a revocation from its memory within an hour", async () => {
    const backend = await startConsoleAuthority();
    const options = { target: backend.authority.address, hasOwnKey: true };
    const instance = connectTo(options, KEYS.support);
    let aheadMs = 0;
    const feed = new RevocationFeed([{ instance, watch: sdkOptions(options, KEYS.support) }], {
      ...systemClock,
      wallMs: () => Date.now() + aheadMs,
      setTimer: (_delayMs, run) => systemClock.setTimer(10, run),
    });
    onTestFinished(async () => {
      await feed.close();
      instance.close();
    });
    await eventually(async () => (await feed.read()).failure === undefined);
    const shop = backend.service("shop");
    aheadMs = 58 * 60_000;
    await shop.revoke({ token: (await shop.create({ subject: "ada" })).token });
    await eventually(async () => (await feed.read()).rows.length === 1);

    aheadMs = 60 * 60_000;

    await eventually(async () => (await feed.read()).rows.length === 0);
    expect((await feed.read()).discarded).toBe(1);
  });

  it("refuses a port that is taken, and an address in place of a port", async () => {
    const { authority } = await startConsoleAuthority();
    const command = ["console", "--target", authority.address, "--port"];

    const [taken, address] = await Promise.all([
      runCli([...command, String(authority.port)]),
      runCli([...command, "localhost:8080"]),
    ]);

    expect([taken.code, address.code]).toEqual([2, 2]);
    expect(taken.stderr).toMatch(/address already in use.*Pass another --port/);
    expect(address.stderr).toContain("listens only on 127.0.0.1");
  });
});

describe("coatcheck console --demo", () => {
  it("runs from source with sample traffic, ignores the environment, and stops cleanly", async () => {
    const { authority } = await startConsoleAuthority();
    const real = await deployment.startProxy(authority);
    const child = deployment.startChild("server/src/cli/coatcheck.ts", {
      fromSource: true,
      args: ["console", "--demo", "--json"],
      env: {
        COATCHECK_TARGET: real.address,
        COATCHECK_REDIS_URL: `redis://${real.address}`,
        COATCHECK_CA: "missing.pem",
        COATCHECK_SERVICE_KEY_FILE: "package.json",
        TMPDIR: "package.json/unwritable",
        grpc_proxy: `http://${real.address}`,
      },
    });
    const [, port, secret = ""] = await child.waitForLine(/^{"url":".*:(\d+)\/#secret=(\w+)"}$/);
    const { call } = await open({ port: Number(port), secret });

    const script = await send(Number(port), "/page/app.js", { method: "GET" });
    expect(script.body).toContain('from "preact/jsx-runtime"');
    expect(await call("sessions", { tenant: "acme", subject: "ada", cursor: "" })).toMatchObject({
      rows: [{ deviceName: "Work laptop" }, { browser: "Safari 18 on iOS (mobile)" }, {}, {}],
    });
    const { days } = await call("counts", { tenant: "acme", days: 13 });
    expect((days as { peak: number }[]).map(({ peak }) => peak)).not.toContain(0);
    await eventually(async () => JSON.stringify(await call("revocations")).includes("revoked"));

    expect(await child.kill("SIGINT")).toEqual({ code: 0, signal: null });
    expect(child.stderr).toBe("");
    expect(real.acceptedCount).toBe(0);
  });
});
