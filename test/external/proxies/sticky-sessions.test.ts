// The nginx block of docs/operations/sticky-sessions.md, in front of three application processes.

import { io } from "socket.io-client";
import { describe, expect, it, onTestFinished } from "vitest";

import { deployment } from "../../kit/deployment/vitest.ts";
import { startBalancer } from "../../kit/reverse-proxies/balancer.ts";

/** With this many keys, the chance that one of three processes gets none is below 1e-8. */
const KEYS = 60;

/** A browser that stores cookies, and notes the processes that served it. */
class Browser {
  readonly cookies = new Map([["theme", "dark"]]);
  readonly processes = new Set<string | null>();
  readonly #base: string;

  constructor(base: string) {
    this.#base = base;
  }

  async send(method: string, path: string, headers = {}): Promise<string> {
    const cookie = [...this.cookies].map((pair) => pair.join("=")).join("; ");
    const response = await fetch(this.#base + path, { method, headers: { cookie, ...headers } });
    const body = await response.text();
    expect(response.status, body).toBe(200);
    for (const line of response.headers.getSetCookie()) {
      const [name = "", value = ""] = line.split(/[=;]/);
      this.cookies.set(name, value);
    }
    this.processes.add(response.headers.get("x-process"));
    return body;
  }
}

async function startService() {
  const { address } = await deployment.startAuthority();
  const apps = [1, 2, 3].map(() =>
    deployment.startChild("test/external/proxies/balanced-app.ts", { args: [address] }),
  );
  const lines = await Promise.all(apps.map((app) => app.waitForLine(/^listens on (\d+)$/)));
  const origins = lines.map(([, port = ""]) => `http://127.0.0.1:${port}`);
  const scope = { folder: deployment.folder(), defer: deployment.defer.bind(deployment) };
  return { apps, origin: await startBalancer(scope, origins) };
}

/** Logs users in. Each then makes a first request, which is a cache miss. */
async function logIn(base: string): Promise<Browser[]> {
  return await Promise.all(
    Array.from({ length: KEYS }, async () => {
      const browser = new Browser(base);
      await browser.send("POST", "/login");
      browser.processes.clear();
      expect(await browser.send("GET", "/me")).toBe("authority");
      return browser;
    }),
  );
}

function processesOf(browsers: readonly Browser[]): Set<string | null> {
  return new Set(browsers.flatMap(({ processes }) => [...processes]));
}

describe("the nginx recipe that hashes on the session", () => {
  it.each([
    ["adapter", "__Host-session"],
    ["replacement", "__Host-coatcheck-my.shop-sid"],
  ])("keeps each session of the %s on one process", async (kind, name) => {
    const { origin } = await startService();
    const browsers = await logIn(`${origin}/${kind}`);

    for (const browser of browsers) {
      expect(await browser.send("GET", "/me")).toBe("cache");
      const token = browser.cookies.get(name);
      await browser.send("POST", "/change");
      expect(browser.cookies.has(`${name}-version`)).toBe(true);
      await browser.send("POST", "/rotate");
      expect(browser.cookies.get(name)).not.toBe(token);
      expect(await browser.send("GET", "/me")).not.toBe("no session");
      const authorization = `Bearer ${browser.cookies.get(name) ?? ""}`;
      browser.cookies.clear();
      expect(await browser.send("GET", "/me", { authorization })).not.toBe("no session");
      expect(browser.processes.size).toBe(1);
    }
    expect(processesOf(browsers).size).toBe(3);
  });

  it.each(["polling", "websocket"] as const)(
    "connects Socket.IO clients without a session by %s",
    async (transport) => {
      const { origin } = await startService();

      for (let client = 0; client < 10; client += 1) {
        const socket = io(origin, { transports: [transport], reconnection: false, forceNew: true });
        onTestFinished(() => void socket.close());
        await new Promise<void>((resolve, reject) => {
          socket.once("connect", resolve).once("connect_error", reject);
        });
        expect(socket.connected).toBe(true);
      }
    },
  );

  it("spreads requests without a token, and moves only a lost process's sessions", async () => {
    const { origin, apps } = await startService();
    for (const cookie of ["", "connect.sid=s%3Aold.signature", "__Host-session=junk"]) {
      const visitor = new Browser(`${origin}/adapter`);
      for (let sent = 0; sent < KEYS; sent += 1) await visitor.send("GET", "/me", { cookie });
      expect(visitor.processes.size).toBe(3);
    }

    const browsers = await logIn(`${origin}/adapter`);
    const lost = String(apps[0]?.pid);
    await apps[0]?.kill();

    for (const browser of browsers) {
      const hasMoved = browser.processes.has(lost);
      expect(await browser.send("GET", "/me")).toBe(hasMoved ? "authority" : "cache");
      expect(await browser.send("GET", "/me")).toBe("cache");
      expect(browser.processes.size).toBe(hasMoved ? 2 : 1);
    }
    expect(processesOf(browsers)).toContain(lost);
  });
});
