import { once } from "node:events";
import { readFileSync, writeFileSync } from "node:fs";
import { type AddressInfo, createServer } from "node:net";
import { join } from "node:path";
import { setTimeout as sleep } from "node:timers/promises";

import { ValidateSessionRequest } from "@coatcheck/proto";
import { SIGNED_SESSION_LENGTH_MAX } from "@coatcheck/proto/internal/signed-session";
import { beforeAll, describe, expect, inject, it } from "vitest";

import {
  ADA,
  CALLERS,
  delegated,
  delegatingConfiguration,
  rotated,
} from "../../kit/deployment/delegation.ts";
import { AUDIENCES, largestHeaders } from "../../kit/deployment/largest-headers.ts";
import { SIGNED_HEADER, startSigning } from "../../kit/deployment/signed-sessions.ts";
import { deployment, suiteDeployment } from "../../kit/deployment/vitest.ts";
import { statusesOf } from "../../kit/network/grpc-metadata.ts";
import { startMethodProxy } from "../../kit/network/method-proxy.ts";
import { ROOT, startProcess } from "../../kit/process/child.ts";
import { eventually } from "../../kit/time/eventually.ts";
import { startHttpServer } from "../proxies/backend.ts";
import {
  BUILD_MS,
  buildGoExample,
  copyGoExample,
  generatePythonStubs,
  markedBlock,
} from "./programs.ts";

/* Runs the Go example's HTTP service, and a Python service written from docs/other-languages.md. */

const LANGUAGES = ["Go", "Python"] as const;
type Language = (typeof LANGUAGES)[number];

const SERVICE_CONFIG = markedBlock("docs/other-languages.md", "service-config").code;
const WITHOUT_RETRIES = JSON.stringify({ ...JSON.parse(SERVICE_CONFIG), methodConfig: [] });
const GO_SERVICE_CONFIG = "sessioncache/service-config.json";

/** No entry reaches this bound during a test. */
const LONG_BOUND_MS = 60_000;
const SHORT_BOUND_MS = 2000;
const LIFETIME_MS = 3000;

const VALID = "200 ada";
const UNAVAILABLE = "503 unavailable";
const MALFORMED = "401 MALFORMED";

const suite = suiteDeployment();
const [goFolder, pythonFolder] = [suite.folder(), suite.folder()];
let python: string;

beforeAll(async () => {
  async function buildGo(): Promise<void> {
    await copyGoExample(goFolder);
    await buildGoExample(goFolder, "retrying");
    writeFileSync(join(goFolder, GO_SERVICE_CONFIG), WITHOUT_RETRIES);
    await buildGoExample(goFolder, "plain");
    await buildGoExample(goFolder, "metadata", `${import.meta.dirname}/metadata.go`);
  }
  [python] = await Promise.all([generatePythonStubs(pythonFolder), buildGo()]);
}, BUILD_MS);

describe.each(LANGUAGES)("a %s service and a delegation token", (language) => {
  it("rejects it unless the service has opted in", async () => {
    const { authority, token, delegation } = await start();
    const service = await startService(language, authority, { acceptsDelegation: false });

    expect(await service.check(delegation)).toBe(MALFORMED);
    expect(await service.check(token)).toBe(VALID);
  });

  it("caches it beside the session's other tokens, and matches only whole tokens", async () => {
    const { authority, gateway, token, delegation } = await start();
    const tokens = [token, delegation, await delegated(gateway, token, { lifetimeMs: 600_000 })];
    const forBilling = await delegated(gateway, token, { audience: ["billing"] });
    const proxy = await startMethodProxy(authority.address);
    const service = await startService(language, proxy);

    for (const each of [...tokens, ...tokens]) expect(await service.check(each)).toBe(VALID);
    expect(proxy.methods).toHaveLength(tokens.length);
    expect(await service.check(forBilling)).toBe("401 NOT_FOUND");
    expect(await service.check(delegation.slice(0, -1))).toBe("401 NOT_FOUND");
    expect(await service.check("ccd1_x")).toBe("401 NOT_FOUND");
    expect(await service.check("nonsense")).toBe(MALFORMED);
  });

  it("takes it only from the bearer header, and never returns or logs it", async () => {
    const { authority, delegation } = await start();
    const service = await startService(language, authority);
    const responses = [
      await fetch(service.url, { headers: bearer(delegation) }),
      await fetch(service.url, { headers: { cookie: `__Host-session=${delegation}` } }),
      await fetch(`${service.url}?access_token=${delegation}`),
    ];
    await authority.close();
    responses.push(await fetch(service.url, { headers: bearer(`${delegation}0`) }));
    const output = await Promise.all(responses.map(async (r) => [...r.headers, await r.text()]));
    await service.child.kill();

    expect(responses.map(({ status }) => status)).toEqual([200, 401, 401, 503]);
    expect([output, service.child.stdout, service.child.stderr].join()).not.toContain("ccd1_");
  });

  it("drops its entry when it expires before the bound", async () => {
    const { authority, gateway, token } = await start();
    const service = await startService(language, authority);
    const brief = await delegated(gateway, token, { lifetimeMs: LIFETIME_MS });
    const expired = sleep(LIFETIME_MS + 50);

    expect(await service.check(brief)).toBe(VALID);
    await expired;

    expect(await service.check(brief)).toBe("401 EXPIRED_ABSOLUTE");
    expect(await service.check(token)).toBe(VALID);
  });

  it("does not accept a response that arrives after its expiry", async () => {
    const { authority, gateway, token } = await start();
    const proxy = await deployment.startProxy(authority);
    const service = await startService(language, proxy);
    // Completes the HTTP/2 handshake, so that the stall holds only a response.
    expect(await service.check(token)).toBe(VALID);
    const brief = await delegated(gateway, token, { lifetimeMs: LIFETIME_MS });
    const expired = sleep(LIFETIME_MS + 50);

    proxy.stall("server-to-client");
    const result = service.check(brief);
    await expired;
    proxy.heal();

    expect(await result).toBe(UNAVAILABLE);
  });

  it("returns unavailable if the authority does not check the delegation token", async () => {
    const { authority, token, delegation } = await start();
    const service = await startService(language, await ignoringDelegation(authority));

    expect(await service.check(delegation)).toBe(UNAVAILABLE);
    expect(await service.check(token)).toBe(VALID);
    expect(await service.check(`${token.slice(0, 28)}${"0".repeat(49)}`)).toBe(MALFORMED);
  });

  it("stops accepting it at the bound after a logout, a step-up or its key's removal", async () => {
    const { authority, gateway, token, delegation } = await start(SHORT_BOUND_MS);
    const [second, third] = [await gateway.create(ADA), await gateway.create(ADA)];
    const ofSecond = await delegated(gateway, second.token);
    authority.reconfigure(delegatingConfiguration({ ids: ["one", "two"], write: "two" }));
    const ofThird = await delegated(gateway, third.token);
    authority.reconfigure(delegatingConfiguration({ ids: ["one", "two"], write: "one" }));
    const service = await startService(language, authority);
    async function checkAll(): Promise<string[]> {
      return await Promise.all([delegation, ofSecond, ofThird].map(service.check));
    }
    expect(await checkAll()).toEqual([VALID, VALID, VALID]);

    await gateway.revoke({ token });
    await rotated(gateway, second.token, "privilege-change");
    authority.reconfigure(delegatingConfiguration());
    await sleep(SHORT_BOUND_MS);

    expect(await checkAll()).toEqual(["401 REVOKED", "401 ROTATED", UNAVAILABLE]);
  });
});

it.for(LANGUAGES)("a %s service refuses a guest on a cache miss and on a hit", async (language) => {
  const { authority, gateway } = await start();
  const guest = (await gateway.create({ anonymous: true })).token.reveal();
  const tokens = [guest, await delegated(gateway, guest)];
  const proxy = await startMethodProxy(authority.address);
  const service = await startService(language, proxy);

  for (const each of [...tokens, ...tokens])
    expect(await service.check(each)).toBe("401 ANONYMOUS");

  expect(proxy.methods).toHaveLength(tokens.length);
});

describe("the Go service with -next", () => {
  it("passes on the headers of a valid delegation token, and nothing else", async () => {
    const { authority, token, delegation } = await start();
    const received: object[] = [];
    const port = await startHttpServer(({ headers }, response) => {
      received.push(headers);
      response.end("{}");
    });
    const service = await startService("Go", authority, { flags: [nextFlag(port)] });
    const others = { "coatcheck-signed-session": "ccs1_a", "coatcheck-forwarded": "version=1" };

    for (const each of [token, `${delegation}0`, delegation]) {
      await fetch(service.url, { headers: { ...bearer(each), ...others, cookie: "a=b" } });
    }

    expect(received).toEqual([expect.objectContaining({ ...bearer(delegation), ...others })]);
    expect(received[0]).not.toHaveProperty("cookie");
  });

  it.for([307, 401])("responds with 502 to the next service's %i", async (status) => {
    const { authority, delegation } = await start();
    let requests = 0;
    const port = await startHttpServer((_, response) => {
      requests += 1;
      response.writeHead(status, { location: "/other" }).end("{}");
    });
    const service = await startService("Go", authority, { flags: [nextFlag(port)] });

    expect(await service.check(delegation)).toBe("502 next-service-failed");
    expect(requests).toBe(1);
  });
});

describe("the longest signed session, with 2 KiB of other headers", () => {
  /** Between 8 and 16 KiB of metadata, Python's gRPC rejects a growing share of calls at random. */
  const CALLS = 400;

  describe.each(AUDIENCES)("and an audience of $names names", ({ audience }) => {
    it.for(LANGUAGES)("passes a %s service over HTTP", async (language) => {
      const started = await startSigning();
      const { headers } = await largestHeaders(started, audience);
      const { url } = await startService(language, started.authority);

      expect(await (await fetch(url, { headers })).json()).toMatchObject({ user: "ada" });
    });

    it.for(LANGUAGES)("passes the default limits of gRPC in %s", async (language) => {
      const { headers } = await largestHeaders(await startSigning(), audience);

      expect(await statusesOf(await startGrpcServer(language), headers, CALLS)).toEqual(["OK"]);
    });
  });

  it("would fail some calls in Python, if a long token did not shorten it", async () => {
    const { headers } = await largestHeaders(await startSigning(), AUDIENCES.at(-1)?.audience);
    headers[SIGNED_HEADER] = "ccs1_".padEnd(SIGNED_SESSION_LENGTH_MAX, "a");

    expect(await statusesOf(await startGrpcServer("Python"), headers, CALLS)).toEqual([
      "OK",
      "RESOURCE_EXHAUSTED",
    ]);
  });

  async function startGrpcServer(language: Language): Promise<string> {
    const child =
      language === "Go"
        ? startProcess(join(goFolder, "metadata"), [])
        : startProcess(python, [`${import.meta.dirname}/metadata.py`]);
    return (await deployment.adopt(child).waitForLine(/^listens on (\S+)/))[1] ?? "";
  }
});

describe("the page's service config", () => {
  it("is the one that the Go example embeds", () => {
    expect(readFileSync(join(ROOT, "examples/go", GO_SERVICE_CONFIG), "utf8")).toBe(SERVICE_CONFIG);
  });

  // A call fails if it crosses the instance's last packets. Each proxy holds a call until the
  // instance has exited, and then sends new connections to the other instance, as a balancer does.
  it("saves the calls that graceful restarts fail without its retry policy", async () => {
    const options = {
      redisUrl: inject("redisUrl"),
      env: { COATCHECK_MAX_STALENESS: String(LONG_BOUND_MS) },
    };
    let [stopping, other] = await Promise.all([
      deployment.startAuthorityProcess(options),
      deployment.startAuthorityProcess(options),
    ]);
    const clients = await Promise.all(
      LANGUAGES.flatMap((language) =>
        [true, false].map(async (retries) => {
          const link = await startRecordingProxy(stopping);
          const { check } = await startService(language, link.proxy, { retries });
          return { name: `${language} ${retries ? "with" : "without"}`, check, ...link };
        }),
      ),
    );
    async function newToken(): Promise<string> {
      return await eventually(async () => (await stopping.api.create({ subject: "ada" })).token);
    }

    for (let restart = 0; restart < 2; restart++) {
      const [first, token] = [await newToken(), await newToken()];
      await eventually(async () => (await other.api.validate(token)).cacheable);
      for (const { check } of clients) expect(await check(first)).toBe(VALID);
      for (const { proxy } of clients) proxy.stall("both");
      const results = clients.map(async ({ name, check }) => [name, await check(token)]);
      await eventually(() => clients.every(({ hasSent }) => hasSent(token)));

      expect(await stopping.child.kill("SIGTERM")).toEqual({ code: 0, signal: null });
      for (const { proxy } of clients) {
        proxy.redirect(other.port);
        proxy.heal();
      }

      expect(Object.fromEntries(await Promise.all(results))).toEqual({
        "Go with": VALID,
        "Go without": UNAVAILABLE,
        "Python with": VALID,
        "Python without": UNAVAILABLE,
      });
      const restarted = await deployment.startAuthorityProcess({ ...options, port: stopping.port });
      [stopping, other] = [other, restarted];
    }
  });

  it.for(LANGUAGES)("makes three attempts in %s, until retries are throttled", async (language) => {
    const { authority, delegation } = await start();
    authority.reconfigure(delegatingConfiguration({ ids: ["two"], write: "two" }));
    const proxy = await startMethodProxy(authority.address);
    const service = await startService(language, proxy);

    const attempts = [];
    for (let call = 0; call < 4; call++) {
      expect(await service.check(delegation)).toBe(UNAVAILABLE);
      attempts.push(proxy.methods.splice(0).length);
    }

    // Each failed attempt costs one of ten points, and a retry needs more than five (P-86).
    expect(attempts).toEqual([3, 2, 1, 1]);
  });
});

// gRPC's own delays are 1 s, growing by 1.6 with a jitter of 20 %, so its fifth is at least 5.2 s.
it("the services reconnect about every 2 s during an outage", async () => {
  async function laterDelays(language: Language): Promise<number[]> {
    const dialsMs: number[] = [];
    const server = createServer((socket) => {
      dialsMs.push(performance.now());
      socket.destroy();
    });
    await once(server.listen(0, "127.0.0.1"), "listening");
    deployment.defer(() => void server.close());
    const { port } = server.address() as AddressInfo;
    const { check } = await startService(language, { address: `127.0.0.1:${port}` });
    // Python connects only while it has calls.
    while (dialsMs.length < 7) {
      expect(await check(`cc1_${"0".repeat(73)}`)).toBe(UNAVAILABLE);
      await sleep(100);
    }
    return [5, 6].map((index) => (dialsMs[index] ?? NaN) - (dialsMs[index - 1] ?? NaN));
  }

  for (const delays of await Promise.all(LANGUAGES.map(laterDelays)))
    expect(Math.min(...delays)).toBeLessThan(5000);
});

/** Starts an authority with callers, and returns a session's token and its delegation token. */
async function start(maxStalenessMs = LONG_BOUND_MS) {
  const configuration = delegatingConfiguration();
  const authority = await deployment.startAuthority({ configuration, maxStalenessMs });
  const gateway = deployment.sdk(authority, { serviceKey: CALLERS.gateway.key });
  await gateway.ready();
  const token = (await gateway.create(ADA)).token.reveal();
  return { authority, gateway, token, delegation: await delegated(gateway, token) };
}

/** Starts a service as the caller `orders`. */
async function startService(
  language: Language,
  { address }: { readonly address: string },
  { acceptsDelegation = true, retries = true, flags = [] as readonly string[] } = {},
) {
  const args = [`--address=${address}`, ...(acceptsDelegation ? ["--accept-delegation"] : [])];
  const env = { COATCHECK_SERVICE_KEY: CALLERS.orders.key, PYTHONPATH: pythonFolder };
  const config = `--service-config=${retries ? SERVICE_CONFIG : WITHOUT_RETRIES}`;
  const [program, ...ownArgs] =
    language === "Go"
      ? [join(goFolder, retries ? "retrying" : "plain"), "-listen=127.0.0.1:0", "-timeout=30s"]
      : [python, `${import.meta.dirname}/service.py`, config, "--timeout=30"];
  const child = deployment.adopt(startProcess(program, [...ownArgs, ...args, ...flags], { env }));
  const url = `http://${(await child.waitForLine(/^listens on (\S+)/))[1]}/`;
  /** Returns the status, and the user or the refusal's code: `200 ada`, `401 REVOKED`. */
  async function check(token: string): Promise<string> {
    const response = await fetch(url, { headers: bearer(token) });
    const { user, code } = (await response.json()) as { user?: string; code?: string };
    return `${response.status} ${user ?? code?.replace("VALIDATION_OUTCOME_", "")}`;
  }
  return { child, url, check };
}

/** Starts a proxy that removes `delegation_token` from each request. */
async function ignoringDelegation({ address }: { readonly address: string }) {
  const proxy = await startMethodProxy(address, /^ValidateSession$/);
  proxy.interfere = (stream, forward) => {
    const chunks: Buffer[] = [];
    stream.on("data", (chunk: Buffer) => chunks.push(chunk));
    stream.on("end", () => {
      const request = ValidateSessionRequest.decode(Buffer.concat(chunks).subarray(5));
      const message = ValidateSessionRequest.encode({ ...request, delegationToken: "" }).finish();
      const prefix = Buffer.alloc(5);
      prefix.writeUInt32BE(message.length, 1);
      forward().end(Buffer.concat([prefix, message]));
    });
    return true;
  };
  return proxy;
}

/** Starts a TCP proxy that knows what its clients have sent, even while it is stalled. */
async function startRecordingProxy(target: { readonly port: number }) {
  let sent = "";
  const proxy = await deployment.startProxy(target, {
    transform: ({ toServer, toClient }) => ({
      fromServer: toClient,
      fromClient(bytes) {
        sent += bytes.toString("latin1");
        toServer(bytes);
      },
    }),
  });
  return { proxy, hasSent: (token: string) => sent.includes(token) };
}

function bearer(token: string) {
  return { authorization: `Bearer ${token}` };
}

function nextFlag(port: number): string {
  return `-next=http://127.0.0.1:${port}/`;
}
