// `coatcheck load-test` and `npm run bench:ghz` with the real ghz, at low rates.

import { readdirSync, readFileSync, statSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { promisify } from "node:util";

import { sleep } from "#server/base/clock.ts";
import { runGhz } from "#server/cli/load/ghz.ts";
import { SessionServiceService, SessionState } from "@coatcheck/proto";
import { Server, ServerCredentials, status } from "@grpc/grpc-js";
import { describe, expect, inject, it, onTestFinished } from "vitest";

import { callersSection, keyedCaller } from "../../kit/deployment/callers.ts";
import { deployment } from "../../kit/deployment/vitest.ts";
import { type Child, ROOT, startChild, startProcess } from "../../kit/process/child.ts";
import { freePort } from "../../kit/process/free-port.ts";
import { pathWithGhz } from "../../kit/process/ghz.ts";
import { eventually } from "../../kit/time/eventually.ts";

// Built during collection, so that a slow download does not time a test out.
const PATH = pathWithGhz();
const TESTER = keyedCaller("load-test", ["issuer", "validator", "revoker", "auditor"], "*");
const ISSUER = keyedCaller("issuer", ["issuer", "validator", "auditor"], "*");
const FEW_CALLS = ["--total=10", "--concurrency=2"];
// A change counts only when it has succeeded, so concurrent calls can exceed the limit.
const ONE_AT_A_TIME = ["--concurrency=1"];
const ENDLESS = ["--rps=10", "--duration=10m"];
const STEPS_FROM_ZERO = [
  ...["--load-schedule=step", "--load-end=5", "--load-step=1", "--load-step-duration=1s"],
];

interface Result {
  readonly workload: string;
  readonly target: string;
  readonly sent: number;
  readonly failed: number;
  readonly goodput_per_s: number;
  readonly failed_items?: number;
  readonly failures: readonly string[];
}

/** Starts an instance on Redis, with a session of another user in the tenant of the test. */
async function start(limits: object = {}, overrides: object = {}) {
  const configuration = {
    ...callersSection([TESTER, ISSUER]),
    limits,
  };
  const options = { configuration, redis: { url: inject("redisUrl") }, ...overrides };
  const authority = await deployment.startAuthority(options);
  const api = deployment.api(authority, { serviceKey: TESTER.key });
  await api.create({ tenantId: "bench", subject: "ada" });
  const folder = deployment.folder();
  const env = { PATH, TMPDIR: folder, COATCHECK_SERVICE_KEY: TESTER.key };
  return {
    authority,
    options,
    api,
    env,
    loadTest: (args: readonly string[], variables: object = {}) =>
      deployment.startCli(["--target", authority.address, "--json", "load-test", ...args], {
        ...env,
        ...variables,
      }),
    secretFolders: () =>
      readdirSync(folder)
        .filter((name) => name.startsWith("coatcheck-load-"))
        .map((name) => join(folder, name)),
    liveSubjects: async () => {
      const subjects: string[] = [];
      let pageToken = "";
      do {
        const page = await api.find({ tenantId: "bench", state: SessionState.ACTIVE, pageToken });
        subjects.push(...page.sessions.map(({ subject }) => subject));
        pageToken = page.nextPageToken;
      } while (pageToken !== "");
      return subjects;
    },
  };
}

async function resultsOf(child: Child): Promise<Result[]> {
  const { code } = await child.exited;
  expect(code, child.stderr).toBe(0);
  return JSON.parse(child.stdout) as Result[];
}

describe("coatcheck load-test", () => {
  it.each(["validate-uniform", "batch", "create", "rotate", "revoke"])(
    "runs %s and leaves only the sessions of others",
    async (workload) => {
      const { loadTest, liveSubjects, secretFolders } = await start();

      const child = loadTest([workload, "--subjects=10", "--", ...FEW_CALLS]);

      expect(await resultsOf(child)).toMatchObject([{ workload, sent: 10, failed: 0 }]);
      expect(child.stderr).toMatch(/^Creating sessions: 1 of \d+\n[^\r]*Cleaned up: revoked \d+/);
      expect(await liveSubjects()).toEqual(["ada"]);
      expect(secretFolders()).toEqual([]);
    },
  );

  it("has no handshake closed with 1,000 connections over init's mutual TLS", async () => {
    const folder = deployment.folder();
    const [port, health, redis, ...others] = await Promise.all(
      [1, 2, 3, 4, 5].map(() => freePort()),
    );
    const ports = [`--ports=${port},${others[0]}`, `--health-ports=${health},${others[1]}`];
    await deployment.startCli(["init", folder, "--load-test", ...ports, `--redis-port=${redis}`])
      .exited;
    deployment.adopt(startProcess("redis-server", [join(folder, "redis.conf")], {}));
    deployment.startCli(["serve", "--env", join(folder, "authority-1.env")]);
    await eventually(async () => (await fetch(`http://127.0.0.1:${health}/readyz`)).ok);
    const caller = ["--env", join(folder, "load-test.env"), `--target=127.0.0.1:${port}`];
    const load = ["--concurrency=1000", "--connections=1000", "--duration=20s"];

    const child = deployment.startCli([...caller, "load-test", "validate-hot", "--", ...load], {
      PATH,
    });

    expect((await child.exited).code, child.stderr).toBe(0);
    expect(child.stdout).toMatch(/^validate-hot +\S+ +[1-9]/m);
    expect(child.stdout + child.stderr).not.toMatch(/handshake failed: (?:EOF|read)/);
  }, 120_000);

  it("loads every address of a target, and adds up their counters", async () => {
    const { authority, options, loadTest, liveSubjects } = await start();
    const addresses = [authority.address, (await deployment.startAuthority(options)).address];
    const flags = ["--duration=0s", "--total=4", "-c4", "--connections=1", "--timeout=5s"];

    const child = loadTest([
      "mixed",
      `--target=ipv4:${addresses.join()}`,
      "--subjects=8",
      "--",
      ...flags,
    ]);

    expect(await resultsOf(child)).toMatchObject(
      ["validate-hot", "create", "rotate", "revoke", "watch"].flatMap((workload) =>
        addresses.map((target) => ({ workload, target, sent: 4, failed: 0 })),
      ),
    );
    expect(child.stderr).not.toContain("Warning");
    expect(await liveSubjects()).toEqual(["ada"]);
  });

  it.each([
    { workload: "rotate", limits: { changes_per_tenant_max: 4 }, failed: 6 },
    // Ada's session and the 30 seeded ones use up the limit.
    { workload: "create", limits: { creates_per_tenant_max: 31 }, failed: 10 },
  ])("reports the goodput and refusals of $workload", async ({ workload, limits, failed }) => {
    const { loadTest } = await start({ ...limits, rate_window: "1h" });
    const flags = ["--total=10", ...ONE_AT_A_TIME];

    const [result] = await resultsOf(loadTest([workload, "--subjects=10", "--", ...flags]));

    expect(result).toMatchObject({ sent: 10, failed, failures: [`ResourceExhausted ${failed}`] });
    expect(result?.goodput_per_s === 0).toBe(failed === 10);
  });

  it("reports each second of stepped", async () => {
    const { loadTest } = await start();
    const steps = ["--load-start=5", "--load-step=5", "--duration=2s", "--timeout=20s"];

    const [total, ...seconds] = await resultsOf(
      loadTest(["stepped", "--subjects=2", "--", ...steps]),
    );

    expect(seconds[0]).toMatchObject({ second: 1 });
    expect(seconds.reduce((sum, { sent }) => sum + sent, 0)).toBe(total?.sent);
  });

  it.each(["SIGINT", "SIGTERM", "SIGHUP"] as const)(
    "keeps its files private, and revokes the sessions that ghz created after %s",
    async (signal) => {
      const { api, loadTest, liveSubjects, secretFolders } = await start({
        creates_per_subject_max: 0,
      });
      const child = loadTest(["create", "--subjects=2", "--", ...ENDLESS]);
      await eventually(async () => (await api.stats()).sessionsCreated > 10n);
      const [folder = ""] = secretFolders();
      const paths = ["", ...readdirSync(folder, { recursive: true, encoding: "utf8" })];
      expect(paths.map((path) => statSync(join(folder, path)).mode & 0o077)).toEqual([
        0, 0, 0, 0, 0,
      ]);

      expect(await child.kill(signal)).toMatchObject({ code: 1 });

      expect(child.stderr).toMatch(/revoked 6 test sessions\.\nInterrupted\.\n$/);
      expect(await liveSubjects()).toEqual(["ada"]);
      expect(secretFolders()).toEqual([]);
    },
  );

  it("cleans up if it is interrupted while it creates sessions", async () => {
    const { loadTest, liveSubjects } = await start();
    const child = loadTest(["validate-uniform"]);
    await eventually(() => child.stderr.includes("Creating sessions"));

    expect(await child.kill("SIGINT")).toMatchObject({ code: 1 });

    expect(child.stderr).toMatch(/revoked [1-9]\d* test sessions\.\nInterrupted\.\n$/);
    expect(await liveSubjects()).toEqual(["ada"]);
  });

  it("names the sessions that it could not revoke", async () => {
    const { authority, api, loadTest, secretFolders } = await start();
    const proxy = await deployment.startProxy(authority);
    const child = loadTest([
      "validate-hot",
      `--target=${proxy.address}`,
      "--subjects=2",
      "--",
      ...ENDLESS,
    ]);
    await eventually(async () => (await api.validCount()) > 4);

    await proxy.close();
    await child.kill("SIGINT");

    expect(child.stderr).toMatch(/subjects load-test-\w{8}-\* in the tenant bench remain/);
    expect(secretFolders()).toEqual([]);
  });

  it("fails and cleans up if the counters do not match", async () => {
    const { options, loadTest, liveSubjects } = await start();
    const other = await deployment.startAuthority(options);

    const child = loadTest([
      "batch",
      `--instance=${other.address}`,
      "--subjects=2",
      "--",
      ...FEW_CALLS,
    ]);

    expect(await child.exited).toMatchObject({ code: 1 });
    expect(child.stderr).toContain("VALID rose by 0 instead of 640");
    expect(child.stdout).toBe("");
    expect(await liveSubjects()).toEqual(["ada"]);
  });

  it("gives ghz the service key only in a file, and hides the secrets in its errors", async () => {
    const { loadTest, liveSubjects } = await start();
    const bin = deployment.folder();
    const script = `#!/bin/sh
      [ "$1" = --version ] && exit
      { echo "$@"; env; } > "${bin}/received"
      cat "\${2%json}data.json" "\${2%json}metadata.json" >&2
      exit 1`;
    writeFileSync(join(bin, "ghz"), script, { mode: 0o700 });

    const child = loadTest(["validate-hot", "--subjects=1"], { PATH: `${bin}:${PATH}` });

    expect(await child.exited).toMatchObject({ code: 1 });
    expect(child.stderr).toMatch(/ghz failed: [^]*"token": "\[redacted\][^]*"authorization"/);
    expect(child.stderr + readFileSync(join(bin, "received"), "utf8")).not.toContain(TESTER.key);
    expect(await liveSubjects()).toEqual(["ada"]);
  });

  it.each([
    { error: "go install github.com/bojand/ghz", code: 1, variables: { PATH: "/nonexistent" } },
    { error: "PERMISSION_DENIED", code: 1, variables: { COATCHECK_SERVICE_KEY: ISSUER.key } },
    { error: "Cannot pass --output to ghz", code: 2, args: ["--", "--output=report.json"] },
    { error: "Cannot pass -D to ghz", code: 2, args: ["--", "-Dothers.json"] },
    { error: "greater than concurrency", code: 2, args: ["--", "-c1", "--connections=2"] },
    { error: "--load-start above 0", code: 2, args: ["--", ...STEPS_FROM_ZERO] },
    { error: "--total must be", code: 2, args: ["--", "-n0"] },
    { error: "--duration must be", code: 2, args: ["--", "-z", "5"] },
    { error: "need 3 sessions", code: 2, args: ["--subjects=2", "--", "-n3"] },
    { error: "Cannot write /nonexistent/a.html", code: 2, args: ["--html=/nonexistent/a.html"] },
    { error: "from 1 to 500000", code: 2, args: ["--subjects=0"] },
  ])("creates nothing before the error $error", async ({ error, code, variables, args = [] }) => {
    const { api, loadTest } = await start();

    const child = loadTest(["revoke", ...args], variables);

    expect(await child.exited).toMatchObject({ code });
    expect(child.stderr).toContain(error);
    expect((await api.stats()).sessionsCreated).toBe(1n);
  });
});

describe("the flags of coatcheck load-test", () => {
  it.each([
    { args: "validate-hot --subjects=2 -- --total 7 --rps=100", sent: [7] },
    { args: "stepped --subjects=2 -- -n7 -x 1m -t20s", sent: [7] },
    { args: "batch --subjects=2 -- -n 7 --connections=20", sent: [7] },
    { args: "rotate -- --rps=20 --duration=500ms", sent: [10] },
    { args: "revoke --subjects=5 -- -z1m", sent: [5] },
    { args: "revoke --subjects=5 -- -n0 -z1m", sent: [5] },
    { args: "mixed --subjects=3 -- -n3 -c1 --timeout=3s", sent: [3, 3, 3, 3, 3] },
  ])("take precedence over the workload in $args", async ({ args, sent }) => {
    const { loadTest } = await start();

    const results = await resultsOf(loadTest(args.split(" ")));

    expect(results.filter((row) => !("second" in row)).map((row) => row.sent)).toEqual(sent);
  });

  it("end the run at --max-duration, if that comes before --total", async () => {
    const { loadTest } = await start();
    const flags = ["--total=100000", "--rps=10", "--max-duration=2s"];

    const [result] = await resultsOf(loadTest(["validate-hot", "--subjects=2", "--", ...flags]));

    expect(result?.sent).toBeLessThanOrEqual(25);
  });

  it.each([
    { flags: "-n5 foo", code: 2, message: "an argument after -- is not a flag" },
    { flags: "-n100 -x1ms", code: 1, message: "its duration ended before it had started" },
  ])("name the cause if ghz cannot run with $flags", async ({ flags, code, message }) => {
    const { loadTest } = await start();

    const child = loadTest(["validate-hot", "--subjects=2", "--", ...flags.split(" ")]);

    expect(await child.exited).toMatchObject({ code });
    expect(child.stderr).toContain(message);
  });

  it("write ghz's HTML report for each process, without secrets", async () => {
    const { authority, options, loadTest } = await start({
      changes_per_tenant_max: 4,
      rate_window: "1h",
    });
    const target = `ipv4:${authority.address},${(await deployment.startAuthority(options)).address}`;
    const folder = deployment.folder();
    const args = ["rotate", `--target=${target}`, `--html=${folder}/run.html`, "--", "-n6", "-c1"];

    const results = await resultsOf(loadTest(args));

    const row = { sent: 6, failed: 2, failures: ["ResourceExhausted 2"] };
    expect(results).toMatchObject([row, row]);
    expect(results[0]?.goodput_per_s).toBeGreaterThan(0);
    for (const name of ["run.html", "run-2.html"]) {
      const page = readFileSync(join(folder, name), "utf8");
      expect(page).toMatch(/code = ResourceExhausted[^]*RotateSession[^]*Generated by <strong>ghz/);
      expect(page).not.toMatch(new RegExp(`cc1_|Bearer|requestId|${TESTER.key}`));
    }
  });

  it("show a target's error in the HTML report as text, without the secrets that it quotes", async () => {
    process.env["PATH"] = PATH;
    const details = `</td></tbody><script>$& cc1_abc ${TESTER.key}`;
    const server = new Server();
    onTestFinished(() => {
      server.forceShutdown();
    });
    server.addService(SessionServiceService, {
      validateSession: (_call: unknown, reply: (error: object) => void) => {
        reply({ code: status.UNAVAILABLE, details });
      },
    });
    const port = await promisify(server.bindAsync.bind(server))(
      "127.0.0.1:0",
      ServerCredentials.createInsecure(),
    );
    const config = join(deployment.folder(), "ghz.json");
    const call = "coatcheck.v1.SessionService.ValidateSession";
    const metadata = { authorization: `Bearer ${TESTER.key}` };
    const protoset = `${ROOT}proto/descriptors.binpb`;
    writeFileSync(config, JSON.stringify({ call, protoset, metadata, data: {}, insecure: true }));

    const report = await runGhz(config, ["-n2", `127.0.0.1:${port}`], { hasHtml: true });

    expect(report).toMatchObject({ count: 2, statuses: { Unavailable: 2 } });
    expect(report.html).toContain("&lt;/td>&lt;/tbody>&lt;script>$&amp; [redacted] [redacted]");
    expect(report.html).not.toMatch(new RegExp(`<script>\\$|cc1_|${TESTER.key}`));
  });
});

describe("coatcheck load-test on a failing target", () => {
  it.each(["batch", "create", "stepped"])(
    "reports what failed while Redis paused in %s",
    async (workload) => {
      const redis = await deployment.startRedis();
      const { api, loadTest } = await start(
        { creates_per_subject_max: 0 },
        { redis: { url: redis.url }, limits: { storeWaitMaxMs: 500 } },
      );
      const child = loadTest([workload, "--subjects=2", "--", "--rps=20", "--duration=4s"]);
      await eventually(async () => {
        const { sessionsCreated } = await api.stats();
        // More than the seeded sessions, or than the tokens that are sampled before the run.
        return sessionsCreated > 7n || (await api.validCount()) > 8;
      });

      redis.pause();
      await sleep(2000);
      redis.resume();

      const [result] = await resultsOf(child);
      expect(workload === "batch" ? result?.failed_items : result?.failed).toBeGreaterThan(0);
      expect(child.stderr).toContain("overloaded");
    },
  );

  it("does not take rejected tokens in a batch for failed items", async () => {
    const { api, loadTest, liveSubjects } = await start();
    const flags = ["--rps=20", "--duration=6s"];
    const child = loadTest(["batch", `--subjects=${17 * 64}`, "--shared", "--", ...flags]);
    await eventually(async () => (await api.validCount()) > 64);

    // It is in the last batch, which a short control run would not reach.
    const subject = (await liveSubjects()).sort().at(-1) ?? "";
    await api.revokeSubject({ tenantId: "bench", subject });

    expect(await child.exited).toMatchObject({ code: 1 });
    expect(child.stderr).toContain("The run is invalid");
    expect(child.stdout).toBe("");
  });

  it("says that the target was overloaded, and exits with 0", async () => {
    const { authority, env } = await start({ changes_per_tenant_max: 4, rate_window: "1h" });
    const args = ["load-test", "rotate", "--", "--total=10", ...ONE_AT_A_TIME];

    const child = deployment.startCli(["--target", authority.address, ...args], env);

    expect(await child.exited, child.stderr).toMatchObject({ code: 0 });
    expect(child.stdout).toContain("The target was overloaded");
    expect(child.stdout).not.toContain("The run is valid");
  });
});

describe("npm run bench:ghz", () => {
  it("keeps its sessions and files, and reports refusals", async () => {
    const { authority, env, liveSubjects } = await start({
      changes_per_tenant_max: 4,
      rate_window: "1h",
    });
    const data = deployment.folder();
    async function kit(...args: string[]): Promise<string> {
      const child = startChild("bench/ghz/main.ts", {
        args: ["--target", authority.address, "--data", data, ...args],
        env,
        fromSource: true,
      });
      const { code } = await child.exited;
      return `${String(code)} ${child.stdout}${child.stderr}`;
    }

    expect(await kit("run", "rotate")).toMatch(/^1 .*Run "seed"/);
    expect(await kit("seed", "rotate", "--subjects", "10")).toContain(
      `--config ${data}/rotate/rotate.json`,
    );
    expect(
      await kit("run", "rotate", "--replica", authority.address, "--", ...ONE_AT_A_TIME),
    ).toMatch(/^0 rotate: .*\n {2}goodput .*, 6 calls failed\nThe run is valid/);
    expect(await liveSubjects()).toHaveLength(11);
  });
});
