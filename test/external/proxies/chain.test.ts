import assert from "node:assert/strict";
import { randomBytes } from "node:crypto";
import { readFileSync, renameSync, writeFileSync } from "node:fs";
import { join } from "node:path";

import { parseDelegation } from "#server/session/delegation-token.ts";
import { SIGNED_SESSION_LENGTH_MAX } from "@coatcheck/proto/internal/signed-session";
import { beforeAll, expect, it, onTestFinished } from "vitest";
import { type Document, parseDocument } from "yaml";

import { rotated } from "../../kit/deployment/delegation.ts";
import { OTHER_HEADERS } from "../../kit/deployment/largest-headers.ts";
import { PRODUCTION_TIMING } from "../../kit/deployment/timing.ts";
import { deployment, suiteDeployment } from "../../kit/deployment/vitest.ts";
import { codeBlocksOf, docsCodeBlock } from "../../kit/docs/code-blocks.ts";
import { GuideProject } from "../../kit/docs/guide-project.ts";
import { type Child, startProcess } from "../../kit/process/child.ts";
import { compileTree } from "../../kit/process/compile.ts";
import { freePort } from "../../kit/process/free-port.ts";
import { REDIS_PROGRAM } from "../../kit/redis/program.ts";
import { python } from "../../kit/reverse-proxies/programs.ts";
import { startProxy } from "../../kit/reverse-proxies/start-proxy.ts";
import { eventually } from "../../kit/time/eventually.ts";
import { readWithinBound } from "../../kit/time/within-bound.ts";
import {
  BUILD_MS,
  buildGoExample,
  copyGoExample,
  generatePythonStubs,
  markedBlock,
} from "../foreign/programs.ts";
import { PYTHON_ENV } from "./backend.ts";

/*
 * Builds this chain from the manual's files and commands, in a setup of `coatcheck init`:
 *
 *   the guide's gateway (login) -> examples/go (orders) -> nginx and the edge (billing) -> Python
 *
 * The Python service returns its request's headers, so a test can present them to each service.
 */

const BOUND_MS = PRODUCTION_TIMING.authority.maxStalenessMs;
const KEY_REMOVAL_MS = 60_000;
/** A cache that ignored the expiry would fill its second entry at L, and accept until 2 L. */
const LIFETIME = "4s";
/** An instance estimates the time of Redis, on whose clock a token expires. */
const CLOCK_ERROR_MS = 250;

const PAGE = "docs/other-languages.md";
const GO_README = "examples/go/README.md";

type Headers = Record<string, string>;

const suite = suiteDeployment();
const ports = new Map<string, number>();
const instances: Child[] = [];
let project: GuideProject;
let urls: Record<"gateway" | "go" | "python", string>;

beforeAll(async () => {
  for (const port of ["7443", "7444", "3000", "3003", "3004"]) ports.set(port, await freePort());
  project = suite.use(
    new GuideProject(process.env["COATCHECK_TEST_BUILD"] ?? compileTree(), ports),
  );
  const source = suite.folder();
  await Promise.all([
    copyGoExample(source).then(() => buildGoExample(source, join(project.folder, "orders"))),
    startSetup().then(() => Promise.all([startGateway(), startPython()])),
  ]);
  await project.start(markedBlock(GO_README, "service").code).waitForLine(/^listens on/);
  urls = { gateway: urlOf("3000"), go: urlOf("3004"), python: urlOf("8080") };
}, BUILD_MS);

it("every service names the user, and the last one receives the gateway's headers", async () => {
  const { body, headers } = await callChain(await logIn());

  expect(body).toMatchObject({ user: "ada", next: { X_SESSION_SUBJECT: "ada" } });
  expect(headers["authorization"]).toMatch(/^Bearer ccd1_/);
  expect(headers["coatcheck-signed-session"]).toMatch(/^ccs1_/);
  expect(headers["coatcheck-forwarded"]).toBe("version=1");
  expect(body.next).not.toHaveProperty("COOKIE");
  await expectBy(0, "401 no-token", [`${urls.gateway}me`, headers]);
});

it("a signed session at the limit passes every service, with 2 KiB of other headers", async () => {
  const login = await connectAsLogin();
  async function headersWith(bytes: number) {
    const attributes = { notes: "x".repeat(bytes) };
    const { token } = await login.create({ subject: "ada", attributes });
    const { headers } = await callChain({ cookie: `__Host-session=${token.reveal()}` });
    const free = SIGNED_SESSION_LENGTH_MAX - (headers["coatcheck-signed-session"] ?? "").length;
    return { headers, free };
  }
  // The encoding of a session's times varies by a few bytes.
  const bytes = 1_000 + Math.floor(((await headersWith(1_000)).free * 3) / 4) - 24;

  const { headers, free } = await headersWith(bytes);

  expect(free).toBeLessThan(64);
  await expectOfServices(0, "200 ada", { ...headers, ...OTHER_HEADERS });
});

it("each service validates as its own caller", async () => {
  const token = tokenOf(await logIn());
  const login = await connectAsLogin();

  for (const [caller, named, omitted] of [
    ["orders", urls.go, urls.python],
    ["billing", urls.python, urls.go],
  ] as const) {
    const result = await login.delegate(token, { audience: [caller] });
    assert(result.kind === "delegated");
    const headers = { authorization: `Bearer ${result.token.reveal()}` };

    await expectBy(0, "401 not-found", [omitted, headers]);
    // The Go service accepts its token, and then reports the next service's refusal.
    await expectBy(0, named === urls.go ? "502 next-service-failed" : "200 ada", [named, headers]);
  }
});

it(
  "the page's Python channel connects to the setup",
  async () => {
    const stubs = suite.folder();
    const program = await generatePythonStubs(stubs);
    const config = markedBlock(PAGE, "service-config").code;
    writeFileSync(join(project.folder, "service-config.json"), config);
    const code = `${markedBlock(PAGE, "python-channel").code}
from coatcheck.v1 import session_service_pb2 as messages, session_service_pb2_grpc as stubs
request = messages.ValidateSessionRequest(tenant_id="acme", token="${tokenOf(await logIn())}")
print(stubs.SessionServiceStub(channel).ValidateSession(request, timeout=30).session.subject)`;

    expect(await project.run(`PYTHONPATH=${stubs} ${program} -c '${code}'`)).toBe("ada\n");
  },
  BUILD_MS,
);

it("all stop within the bound after a logout", async () => {
  const cookie = await logIn();
  const { headers } = await callChain(cookie);

  const response = await fetch(`${urls.gateway}logout`, { method: "POST", headers: cookie });
  const staleUntilMs = performance.now() + BOUND_MS;

  expect(response.status).toBe(200);
  await Promise.all([
    expectBy(staleUntilMs, "401 revoked", [`${urls.gateway}chain`, cookie]),
    expectOfServices(staleUntilMs, "401 revoked", headers),
  ]);
});

it("all stop within the bound after a step-up, and accept the new token", async () => {
  const login = await connectAsLogin();
  const cookie = await logIn();
  const { headers } = await callChain(cookie);

  const token = await rotated(login, tokenOf(cookie), "privilege-change");
  const staleUntilMs = performance.now() + BOUND_MS;

  await Promise.all([
    expectBy(staleUntilMs, "401 rotated", [`${urls.gateway}chain`, cookie]),
    expectOfServices(staleUntilMs, "401 rotated", headers),
  ]);
  const { body } = await callChain({ cookie: `__Host-session=${token.reveal()}` });
  expect(body.next["X_SESSION_SUBJECT"]).toBe("ada");
});

it("the services stop at the token's expiry, and the gateway gets another", async () => {
  await reconfigure((file) => {
    file.setIn(["delegation", "header_lifetime"], LIFETIME);
  });
  onTestFinished(() =>
    reconfigure((file) => {
      file.deleteIn(["delegation", "header_lifetime"]);
    }),
  );
  const cookie = await logIn();
  const { headers } = await callChain(cookie);
  const claims = parseDelegation(headers["authorization"]?.slice("Bearer ".length) ?? "");
  const leftMs = (claims?.expiresAtMs ?? assert.fail("There is no token")) - Date.now();
  const staleUntilMs = performance.now() + leftMs + CLOCK_ERROR_MS;

  await expectOfServices(staleUntilMs, "401 expired-absolute", headers);

  expect((await callChain(cookie)).headers["authorization"]).not.toBe(headers["authorization"]);
});

it("the services stop within 60 s of the key's removal, and accept the new key", async () => {
  const { headers } = await callChain(await logIn());
  const key = { id: "key-2", file: "secrets/delegation-2.key" };
  writeFileSync(inSetup(key.file), randomBytes(32).toString("base64"), { mode: 0o600 });

  await reconfigure((file) => {
    file.setIn(["delegation", "keys"], [key]);
    file.setIn(["delegation", "write_key"], key.id);
  });

  await expectOfServices(performance.now() + KEY_REMOVAL_MS, "503 unavailable", headers);
  // The refusals are not those of an outage.
  const { body } = await callChain(await logIn());
  expect(body.next["X_SESSION_SUBJECT"]).toBe("ada");
  await expectOfServices(0, "503 unavailable", headers);
});

/** Starts the quickstart's Redis and authority instances, with the guide's caller `billing`. */
async function startSetup(): Promise<void> {
  const [init = "", redis = "", ...rest] = markedBlock("docs/quickstart.md", "quickstart")
    .code.replaceAll(" &\n", "\n")
    .split("\n");
  await project.run(
    `${init} --ports ${ports.get("7443")},${ports.get("7444")} --redis-port ${await freePort()} ` +
      `--health-ports ${await freePort()},${await freePort()}`,
  );
  const caller = guideBlock("services", "callers:").code.replace("callers:\n", "");
  writeFileSync(inSetup("coatcheck.yaml"), caller, { flag: "a" });
  await project.run(`sh -c 'cd trial && ${guideBlock("services", "certificates issue").code}'`);
  project.start(redis.replace("redis-server", `"${REDIS_PROGRAM}"`));
  for (const line of rest) if (line.includes(" serve ")) instances.push(project.start(line));
  await Promise.all(instances.map((instance) => instance.waitForLine(/listens on/)));
}

async function startGateway(): Promise<void> {
  for (const block of [
    markedBlock("docs/quickstart.md", "quickstart client"),
    ...["// users.mjs", "// login.mjs"].map((start) => guideBlock("express", start)),
    ...["// billing.proto", "// contract.mjs", "// login.mjs"].map((start) =>
      guideBlock("services", start),
    ),
    markedBlock(GO_README, "gateway"),
  ]) {
    await project.edit(block);
  }
  await project.startService("node login.mjs");
}

/** Starts the Python service, and its sidecar: the edge, and nginx with the sample file. */
async function startPython(): Promise<void> {
  writeFileSync(join(project.folder, "edge.yaml"), docsCodeBlock("edge.md", "accept_delegation"));
  const edge = project.start(`${docsCodeBlock("edge.md", "billing.pem").trim()} --http=0`);
  const http = Number((await edge.waitForLine(/listens: http \S+:(\d+)/))[1]);
  const args = ["test/external/proxies/service.py", `http://127.0.0.1:${http}/`];
  const child = suite.adopt(startProcess(python(), args, { env: PYTHON_ENV }));
  const service = Number((await child.waitForLine(/^listens on (\d+)/))[1]);
  const scope = { folder: suite.folder(), defer: suite.defer.bind(suite) };
  ports.set("8080", (await startProxy(scope, "nginx", { http, grpc: 0, service })).port);
}

/** Edits the authority's file, and waits until every instance has reloaded it. */
async function reconfigure(edit: (file: Document) => void): Promise<void> {
  function reloads(): number[] {
    return instances.map(({ stderr }) => stderr.split("the configuration was reloaded").length);
  }
  const [path, before] = [inSetup("coatcheck.yaml"), reloads()];
  const file = parseDocument(readFileSync(path, "utf8"));
  edit(file);
  writeFileSync(`${path}.new`, file.toString());
  renameSync(`${path}.new`, path);
  await eventually(() => reloads().every((count, index) => count > (before[index] ?? 0)));
}

async function connectAsLogin() {
  const login = deployment.sdk(`127.0.0.1:${ports.get("7443")}`, {
    credentials: {
      rootCertificatesFile: inSetup("certificates/ca.pem"),
      certificateChainFile: inSetup("certificates/login.pem"),
      privateKeyFile: inSetup("secrets/login.key"),
    },
  });
  await login.ready();
  return login;
}

/** Logs in at the gateway, and returns the browser's headers. */
async function logIn(): Promise<Headers> {
  const body = new URLSearchParams({ name: "ada", password: "demo" });
  const response = await whenAvailable(() =>
    fetch(`${urls.gateway}login`, { method: "POST", body }),
  );
  return { cookie: response.headers.getSetCookie()[0]?.split(";")[0] ?? "" };
}

/** Calls the gateway, and returns its response and the headers that reached the last service. */
async function callChain(cookie: Headers) {
  const response = await whenAvailable(() => fetch(`${urls.gateway}chain`, { headers: cookie }));
  const body = (await response.json()) as { user: string; next: Headers };
  const headers: Headers = {
    authorization: body.next["AUTHORIZATION"] ?? "",
    "coatcheck-signed-session": body.next["COATCHECK_SIGNED_SESSION"] ?? "",
    "coatcheck-forwarded": body.next["COATCHECK_FORWARDED"] ?? "",
  };
  return { body, headers };
}

/** The services have the product's deadlines, which they can miss at start or on a busy machine. */
async function whenAvailable(send: () => Promise<Response>): Promise<Response> {
  const response = await eventually(
    async () => {
      const candidate = await send();
      expect([502, 503], await candidate.clone().text()).not.toContain(candidate.status);
      return candidate;
    },
    { intervalMs: 100 },
  );
  expect(response.status).toBe(200);
  return response;
}

/** Presents the headers to each service directly, so that each has to refuse them itself. */
async function expectOfServices(staleUntilMs: number, expected: string, headers: Headers) {
  await Promise.all(
    [urls.go, urls.python].map((url) => expectBy(staleUntilMs, expected, [url, headers])),
  );
}

async function expectBy(staleUntilMs: number, expected: string, [url, headers]: [string, Headers]) {
  // A 502 is not excused, because the service that returns it has accepted the token.
  const options = { expected, unavailable: /^503 /, staleUntilMs };
  const name = Object.entries(urls).find(([, base]) => url.startsWith(base))?.[0];
  expect(await readWithinBound(() => resultOf(url, headers), options), name).toBe(expected);
}

/** Returns the status, and the user or the refusal's code: `200 ada`, `401 expired-absolute`. */
async function resultOf(url: string, headers: Headers): Promise<string> {
  const response = await fetch(url, { headers });
  const text = await response.text();
  const body = (text.startsWith("{") ? JSON.parse(text) : {}) as Partial<Headers>;
  const code = body["code"]?.replace("VALIDATION_OUTCOME_", "").replaceAll("_", "-").toLowerCase();
  return `${response.status} ${code ?? body["user"] ?? body["X_SESSION_SUBJECT"] ?? text}`;
}

function guideBlock(page: string, text: string) {
  const block = codeBlocksOf(`docs/guide/${page}.md`).find(({ code }) => code.includes(text));
  return block ?? assert.fail(`${page}.md has no code block with ${text}`);
}

function tokenOf({ cookie = "" }: Headers): string {
  return cookie.slice(cookie.indexOf("=") + 1);
}

function inSetup(path: string): string {
  return join(project.folder, "trial", path);
}

function urlOf(documentedPort: string): string {
  return `http://127.0.0.1:${ports.get(documentedPort)}/`;
}
