import { execFile, spawn } from "node:child_process";
import { once } from "node:events";
import { mkdirSync, readdirSync, readFileSync, symlinkSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { createInterface } from "node:readline";
import { setTimeout as sleep } from "node:timers/promises";
import { promisify } from "node:util";

import { RotationTrigger, SetIncidentModeRequest } from "@coatcheck/proto";
import { beforeAll, describe, expect, it, onTestFinished } from "vitest";

import type { SessionApi } from "../../kit/clients/session-api.ts";
import { callersSection, newServiceKey } from "../../kit/deployment/callers.ts";
import { delegated } from "../../kit/deployment/delegation.ts";
import { deployment, suiteDeployment } from "../../kit/deployment/vitest.ts";
import type { TcpProxy } from "../../kit/network/tcp-proxy.ts";
import { ROOT, startProcess } from "../../kit/process/child.ts";
import { eventually } from "../../kit/time/eventually.ts";

/* Builds examples/go as its README says, and runs it against an authority behind TCP proxies. */

const EXAMPLE = join(ROOT, "examples/go");
/** Enough to download and compile gRPC on a slow machine. */
const BUILD_MS = 600_000;
const SHORT_BOUND_MS = 2000;
/** No entry expires during a test with this bound. */
const LONG_BOUND_MS = 60_000;
const BEFORE_EXPIRY = { timeoutMs: LONG_BOUND_MS / 4 };

const VALID = 'valid: "alice"';
const REVOKED = "invalid: VALIDATION_OUTCOME_REVOKED";
const NOT_FOUND = "invalid: VALIDATION_OUTCOME_NOT_FOUND";

const folder = suiteDeployment().folder();

beforeAll(async () => {
  await run("go", ["generate"]);
  await run("go", ["build", "-o", join(folder, "client"), "."]);
}, BUILD_MS);

describe("the source of the Go example", () => {
  it("passes gofmt, go vet and go test", { timeout: BUILD_MS }, async () => {
    // Not every installation of Go puts gofmt on the PATH.
    const gofmt = join((await run("go", ["env", "GOROOT"])).trim(), "bin/gofmt");

    expect(await run(gofmt, ["-l", "."])).toBe("");
    expect(await run("go", ["vet", "./..."])).toBe("");
    expect(await run("go", ["test", "./sessioncache"])).toMatch(/^ok /);
  });

  it("gets the same stubs from the packed @coatcheck/proto", async () => {
    const pack = ["pack", "--ignore-scripts", "--silent", "--pack-destination", folder];
    const tarball = (await run("npm", [...pack, join(ROOT, "proto")])).trim();
    await run("tar", ["-xf", join(folder, tarball), "-C", folder]);
    const unpacked = join(folder, "package");

    await run(join(ROOT, "node_modules/.bin/buf"), [
      ...["generate", unpacked, "--exclude-path", join(unpacked, "google")],
      ...["--output", folder],
    ]);

    expect(Object.keys(stubsIn(folder))).toContain("session_service_grpc.pb.go");
    expect(stubsIn(folder)).toEqual(stubsIn(EXAMPLE));
  });

  it(
    "builds outside the repository with the README's commands",
    { timeout: BUILD_MS },
    async () => {
      const readme = readFileSync(join(EXAMPLE, "README.md"), "utf8");
      const commands = /^cp -R [^`]*/m.exec(readme)?.[0] ?? "false";
      const copy = join(folder, "copy");
      mkdirSync(copy);
      symlinkSync(ROOT, join(folder, "coatcheck"));
      // Lets npx find buf without a download.
      symlinkSync(join(ROOT, "node_modules"), join(folder, "node_modules"));

      await promisify(execFile)("sh", ["-ec", commands], { cwd: copy });

      expect(readdirSync(copy)).toContain("coatcheck");
    },
  );
});

it("the Go example sends a service key from a file or a variable", async () => {
  const [key, issuerKey] = [newServiceKey(), newServiceKey()];
  const [configurationPath, keyFile] = [join(folder, "coatcheck.yaml"), join(folder, "key")];
  const callers = callersSection([
    { name: "go", roles: ["validator"], tenants: "*", key },
    { name: "login", roles: ["issuer"], tenants: "*", key: issuerKey },
  ]);
  writeFileSync(configurationPath, JSON.stringify(callers));
  writeFileSync(keyFile, `${key}\n`);
  const authority = await deployment.startAuthority({ configurationPath });
  const issuer = deployment.sdk(authority, { serviceKey: issuerKey });
  const input = `acme ${(await issuer.create({ subject: "alice" })).token.reveal()}\n`;
  async function outputWith(env: Record<string, string>): Promise<string> {
    const args = [`-address=${authority.address}`, "-timeout=30s"];
    const program = startProcess(join(folder, "client"), args, { env, input });
    await program.exited;
    return program.stdout + program.stderr;
  }
  const validOutput = `${VALID}\n`;

  expect(await outputWith({})).toMatch(/^unavailable: .*Unauthenticated/);
  expect(await outputWith({ COATCHECK_SERVICE_KEY: key })).toBe(validOutput);
  expect(
    await outputWith({ COATCHECK_SERVICE_KEY_FILE: keyFile, COATCHECK_SERVICE_KEY: "other" }),
  ).toBe(validOutput);
  expect(await outputWith({ COATCHECK_SERVICE_KEY_FILE: `${keyFile}.missing` })).toContain(
    "cannot read COATCHECK_SERVICE_KEY_FILE",
  );
  expect(await outputWith({ COATCHECK_SERVICE_KEY: `${key}\n${key}` })).toMatch(
    /^[\d/: ]+the service key must be one line of printable ASCII\n$/,
  );
});

describe("the Go example with delayed responses", () => {
  it("rejects a revoked session at the bound, counted from sending", async () => {
    const setup = await start({ boundMs: SHORT_BOUND_MS });
    const { result } = await holdValidResponse(setup);

    await revoke(setup);
    const boundPassed = sleep(SHORT_BOUND_MS);
    await sleep(SHORT_BOUND_MS / 4);
    setup.proxy.heal();
    expect(await result).toBe(VALID);
    await boundPassed;

    expect(await setup.validate()).toBe(REVOKED);
  });

  it("does not accept a response that is older than the bound", async () => {
    const setup = await start({ boundMs: SHORT_BOUND_MS });
    const { result } = await holdValidResponse(setup);

    await revoke(setup);
    await sleep(SHORT_BOUND_MS);
    setup.proxy.heal();

    expect(await result).toMatch(/^unavailable: .*staleness bound/);
    expect(await setup.validate()).toBe(REVOKED);
  });

  it("does not let a late response undo an eviction", async () => {
    const setup = await start({ watch: true });
    const { result } = await holdValidResponse(setup);
    const streamed = setup.watchProxy.bytes["server-to-client"];

    await revoke(setup);
    await eventually(() => setup.watchProxy.bytes["server-to-client"] > streamed);
    // Lets the event overtake the response. A correct client passes in either order.
    await sleep(200);
    setup.proxy.heal();

    expect(await result).toBe(VALID);
    expect(await firstRejection(setup)).toBe(REVOKED);
  });
});

describe("the cache of the Go example", () => {
  it("serves a repeated request, but not another tenant, token or audience", async () => {
    const { api, token, validate } = await start();
    const before = await api.validCount();
    const otherSecret = token.slice(0, 28) + "0".repeat(49);

    expect([await validate(), await validate(), await validate()]).toEqual([VALID, VALID, VALID]);
    expect(await api.validCount()).toBe(before + 1);
    expect(await validate(`globex ${token}`)).toBe(NOT_FOUND);
    expect(await validate(`acme ${token} mobile`)).toBe(NOT_FOUND);
    expect(await validate(`acme ${otherSecret}`)).toBe("invalid: VALIDATION_OUTCOME_MALFORMED");
    expect(await validate("acme short")).toBe("invalid: VALIDATION_OUTCOME_MALFORMED");
  });

  it("holds neither rejections nor responses that are not cacheable", async () => {
    const { api, token, validate } = await start();
    const withAudience = `acme ${token} web`;
    const otherTenant = `globex ${token}`;
    const before = await validations(api);

    expect([await validate(withAudience), await validate(withAudience)]).toEqual([VALID, VALID]);
    expect([await validate(otherTenant), await validate(otherTenant)]).toEqual([
      NOT_FOUND,
      NOT_FOUND,
    ]);
    expect(await validations(api)).toBe(before + 4);
  });

  it("is bypassed while incident mode has turned caching off", async () => {
    const { api, token, validate } = await start();
    const mode = SetIncidentModeRequest.create({ stopCaching: true, lasts: { seconds: 600n } });
    await new Promise((resolve) => api.admin.setIncidentMode(mode, resolve));
    await eventually(async () => !(await api.validate(token)).cacheable);
    const before = await api.validCount();

    expect([await validate(), await validate()]).toEqual([VALID, VALID]);
    expect(await api.validCount()).toBe(before + 2);
  });

  it("drops an entry when its session expires before the bound", async () => {
    const { api, validate } = await start();
    const { token } = await api.create({ policy: "brief" });

    expect(await validate(`acme ${token}`)).toBe(VALID);
    await eventually(async () => (await api.validate(token)).session === undefined);

    expect(await validate(`acme ${token}`)).toBe("invalid: VALIDATION_OUTCOME_EXPIRED_ABSOLUTE");
  });

  it("holds no more sessions than its size", async () => {
    const { api, validate } = await start({ flags: ["-size=1"] });
    const other = await api.create();
    const before = await api.validCount();

    await validate();
    await validate(`acme ${other.token}`);
    await validate();

    expect(await api.validCount()).toBe(before + 3);
  });

  it("returns an error in an outage once the entry has expired", async () => {
    const { proxy, validate } = await start({ boundMs: SHORT_BOUND_MS });
    expect(await validate()).toBe(VALID);

    proxy.cut();
    expect(await validate()).toBe(VALID);
    await sleep(SHORT_BOUND_MS);

    expect(await validate()).toMatch(/^unavailable: .*Unavailable/);
  });
});

describe("the Go example with a watch stream", () => {
  it.for<[string, (setup: GoClientSetup) => Promise<unknown>, string]>([
    ["a revocation", revoke, REVOKED],
    ["a bulk revocation", ({ api }) => api.revokeSubject(), REVOKED],
    [
      "a rotation",
      ({ api, token }) => api.rotate({ token, trigger: RotationTrigger.PRIVILEGE_CHANGE }),
      "invalid: VALIDATION_OUTCOME_ROTATED",
    ],
  ])("evicts before the bound after %s", async ([, endToken, rejection]) => {
    const setup = await start({ watch: true });
    const before = await setup.api.validCount();
    expect([await setup.validate(), await setup.validate()]).toEqual([VALID, VALID]);
    expect(await setup.api.validCount()).toBe(before + 1);

    await endToken(setup);

    expect(await firstRejection(setup)).toBe(rejection);
  });
});

describe("the Go example with delegation tokens", () => {
  const flags = ["-accept-delegation"];

  it.for<[string, (setup: GoClientSetup) => Promise<unknown>, string]>([
    ["a logout", revoke, REVOKED],
    [
      "a step-up",
      ({ api, token }) => api.rotate({ token, trigger: RotationTrigger.PRIVILEGE_CHANGE }),
      "invalid: VALIDATION_OUTCOME_ROTATED",
    ],
  ])("evicts every token of a session after %s", async ([, endToken, rejection]) => {
    const setup = await start({ watch: true, flags });
    const lines = [`acme ${await setup.delegate("a")}`, `acme ${await setup.delegate("b")}`];
    for (const line of [...lines, undefined]) expect(await setup.validate(line)).toBe(VALID);

    await endToken(setup);

    expect(await firstRejection(setup)).toBe(rejection);
    for (const line of lines) expect(await setup.validate(line)).toBe(rejection);
  });

  it("caches the latest eight tokens of a session", async () => {
    const { api, delegate, validate } = await start({ flags });
    const lines = [];
    for (let index = 0; index < 9; index++) lines.push(`acme ${await delegate(`job-${index}`)}`);
    for (const line of lines) await validate(line);
    const before = await api.validCount();

    for (const line of lines.slice(1)) expect(await validate(line)).toBe(VALID);
    expect(await api.validCount()).toBe(before);
    expect(await validate(lines[0])).toBe(VALID);
    expect(await api.validCount()).toBe(before + 1);
  });
});

it.for([
  [["-cert=billing.pem"], "-cert and -key need -ca"],
  [["-ca=missing.pem"], "cannot read -ca"],
  [["-ca=README.md"], "has no PEM certificate"],
] as const)("the Go example does not fall back to plaintext with %j", async ([args, message]) => {
  const program = startProcess(join(folder, "client"), args);

  expect((await program.exited).code).toBe(1);
  expect(program.stderr).toContain(message);
});

/** An authority with one session, and the Go program connected to it. */
interface GoClientSetup {
  readonly api: SessionApi;
  /** Carries the program's validations. */
  readonly proxy: TcpProxy;
  readonly watchProxy: TcpProxy;
  readonly token: string;
  /** Returns a delegation token of that session for a caller. */
  readonly delegate: (caller: string) => Promise<string>;
  /** Sends a line to the program, by default for the one session, and returns its result. */
  readonly validate: (line?: string) => Promise<string>;
}

async function start({
  boundMs = LONG_BOUND_MS,
  watch = false,
  flags = [] as readonly string[],
} = {}): Promise<GoClientSetup> {
  const authority = await deployment.startAuthority({
    maxStalenessMs: boundMs,
    policies: { brief: { idleTimeoutMs: 0, absoluteTimeoutMs: 2000 } },
  });
  const { api } = authority;
  const proxy = await deployment.startProxy(authority);
  const watchProxy = await deployment.startProxy(authority);
  const watchFlags = watch ? [`-watch=${watchProxy.address}`] : [];
  const args = [`-address=${proxy.address}`, "-timeout=30s", ...watchFlags, ...flags];
  const program = spawn(join(folder, "client"), args, { stdio: ["pipe", "pipe", "inherit"] });
  const closed = once(program, "close");
  onTestFinished(async () => {
    program.kill();
    await closed;
  });

  const { token } = await api.create({ clientId: "web" });
  const results = createInterface(program.stdout)[Symbol.asyncIterator]();
  async function validate(line = `acme ${token}`): Promise<string> {
    program.stdin.write(`${line}\n`);
    return String((await results.next()).value);
  }
  async function delegate(caller: string): Promise<string> {
    return await delegated(deployment.sdk(authority), token, { audience: [caller] });
  }

  await eventually(async () => (await api.validate(token)).cacheable);
  await eventually(async () => (await api.stats()).watchers === watchFlags.length);
  // Completes the HTTP/2 handshake, so that a stall holds only a response.
  await validate(`globex ${token}`);
  return { api, proxy, watchProxy, token, delegate, validate };
}

/** Starts a validation, and returns once the authority has sent VALID into the stalled proxy. */
async function holdValidResponse(setup: GoClientSetup): Promise<{ result: Promise<string> }> {
  const before = await setup.api.validCount();
  setup.proxy.stall("server-to-client");
  const result = setup.validate();
  await eventually(async () => (await setup.api.validCount()) > before);
  return { result };
}

async function revoke({ api, token }: GoClientSetup): Promise<void> {
  await api.revoke({ target: { $case: "token", value: token } });
}

async function firstRejection({ validate }: GoClientSetup): Promise<string> {
  return await eventually(async () => {
    const result = await validate();
    return result !== VALID && result;
  }, BEFORE_EXPIRY);
}

async function validations(api: SessionApi): Promise<number> {
  return (await api.stats()).outcomes.reduce((sum, { count }) => sum + Number(count), 0);
}

function stubsIn(root: string): Record<string, string> {
  const stubs = join(root, "gen/coatcheck/v1");
  return Object.fromEntries(
    readdirSync(stubs).map((name) => [name, readFileSync(join(stubs, name), "utf8")]),
  );
}

async function run(command: string, args: readonly string[]): Promise<string> {
  return (await promisify(execFile)(command, args, { cwd: EXAMPLE })).stdout;
}
