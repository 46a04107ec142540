// Tests the measurements, output and cleanup of `coatcheck probe` against a real authority.

import { randomUUID } from "node:crypto";

import { subjectPerPartition } from "#server/cli/probe/issuer.ts";
import { PROBE_INSTRUMENTS } from "#server/cli/probe/probe-metrics.ts";
import { credentials } from "@grpc/grpc-js";
import { afterEach, beforeEach, describe, expect, it } from "vitest";

import { callersSection, keyedCaller } from "../../kit/deployment/callers.ts";
import { PRODUCTION_TIMING } from "../../kit/deployment/timing.ts";
import { deployment, suiteDeployment } from "../../kit/deployment/vitest.ts";
import type { Child } from "../../kit/process/child.ts";
import { freePort } from "../../kit/process/free-port.ts";
import { declaredMetrics, metricValue, scrape } from "../../kit/telemetry/prometheus.ts";
import { eventually } from "../../kit/time/eventually.ts";

const TENANT = "coatcheck-probe";
const PROBE = keyedCaller("probe", ["issuer", "validator", "revoker"], [TENANT]);
const AUDITOR = keyedCaller("auditor", ["auditor"], "*");

/** The time for two processes to start, one after the other, on a busy machine. */
const START_MS = 110_000;

let subject = "";
const suite = suiteDeployment(PRODUCTION_TIMING);
const ca = suite.certificateAuthority();
const { certPath, keyPath } = ca.issue({ names: "IP:127.0.0.1" });
const authority = await suite.startAuthority({
  // This is the configuration that docs/operations/probe.md recommends.
  configuration: {
    policies: { probe: { idle_timeout: "5m", absolute_timeout: "5m" } },
    tenants: [{ id: TENANT, policies: ["probe"] }],
    ...callersSection([PROBE, AUDITOR]),
  },
  tls: { certPath, keyPath },
});
const proxy = await suite.startProxy(authority);
const auditor = suite.api(authority, {
  security: credentials.createSsl(ca.cert),
  serviceKey: AUDITOR.key,
});

beforeEach(() => {
  subject = `probe-${randomUUID()}`;
});

afterEach(() => {
  proxy.heal();
});

/** Starts `coatcheck probe` with one SDK process for each target. */
function start(targets: readonly string[], ...options: readonly string[]): Child {
  const args = [
    ...targets.flatMap((target) => ["--target", target]),
    ...["probe", "--instances", String(targets.length), "--interval", "100ms"],
    ...["--subject", subject, "--policy", "probe", ...options],
  ];
  const env = { COATCHECK_SERVICE_KEY: PROBE.key, COATCHECK_CA: ca.path };
  const child = deployment.startCli(args, env);
  return child;
}

async function countActiveSessions(): Promise<number> {
  const subjects = subjectPerPartition(TENANT, subject);
  const pages = await Promise.all(
    subjects.map((name) => auditor.list({ tenantId: TENANT, subject: name })),
  );
  return pages.flatMap(({ sessions }) => sessions).length;
}

describe("coatcheck probe", () => {
  it("measures every target until it is stopped, leaves no active session, and prints no secret", async () => {
    const metrics = `127.0.0.1:${await freePort()}`;
    const targets = [authority.address, proxy.address];
    const child = start(targets, "--json", "--metrics", metrics);
    const [line] = await child.waitForLine(/^.*"within".*$/, START_MS);
    const { text } = await scrape(metrics);

    expect(await child.kill("SIGTERM")).toEqual({ code: 0, signal: null });
    const [staleness_ms, latency_ms] = [expect.any(Number), expect.any(Number)] as number[];
    expect(JSON.parse(line)).toMatchObject({
      bound_ms: 3000,
      instances: targets.map((target) => ({ target, staleness_ms, latency_ms })),
    });
    const summary = child.stdout.trimEnd().split("\n").at(-1) ?? "";
    expect(JSON.parse(summary)).toMatchObject({ exceeded: 0, latency_ms: {} });
    expectMetrics(text);
    const output = child.stdout + child.stderr + text;
    expect(output).not.toMatch(/ccr?1_/);
    expect(output).not.toContain(PROBE.key);
    expect(await countActiveSessions()).toBe(0);
  });

  it("exits with 1 if a cache accepts a revoked session for longer than the staleness bound", async () => {
    // The proxy delays the authority's messages to one of the two SDK processes.
    proxy.delay(250);
    const child = start([authority.address, proxy.address], "--max-staleness", "50ms");

    expect(await child.exited).toEqual({ code: 1, signal: null });
    expect(child.stdout).toMatch(
      / exceeded bound .* ms after the revoke call returned .*; staleness bound 50 ms/,
    );
    expect(child.stderr).toMatch(
      /^A cache accepted a revoked session for longer than the staleness bound in 1 of \d+ rounds\.\n$/,
    );
    expect(await countActiveSessions()).toBe(0);
  });

  it("reports unmeasured rounds and exits with 3 if the authority is unreachable", async () => {
    const child = start([`127.0.0.1:${await freePort()}`], "--rounds", "2");

    expect(await child.exited).toEqual({ code: 3, signal: null });
    expect(child.stdout).toContain("not measured    cannot create a session: connection-refused");
    expect(child.stdout).toContain(
      "2 rounds: 0 within the staleness bound, 0 exceeded it, 2 not measured",
    );
  });

  it("revokes a session whose create response was lost", async () => {
    const child = start([proxy.address], "--interval", "1s");
    await child.waitForLine(/ within bound /, START_MS);
    // The next create request arrives, but its response does not reach the probe.
    proxy.stall("server-to-client");
    await eventually(async () => (await countActiveSessions()) > 0);
    proxy.cut();
    await child.waitForLine(/ not measured .* cannot create a session/);
    proxy.heal();
    const outputLength = child.stdout.length;
    await eventually(() => child.stdout.slice(outputLength).includes(" within bound "));

    expect(await child.kill("SIGTERM")).toEqual({ code: 0, signal: null });
    expect(await countActiveSessions()).toBe(0);
  });
});

/** Checks the probe's metrics after at least one round that stayed within the staleness bound. */
function expectMetrics(text: string): void {
  const table = Object.values(PROBE_INSTRUMENTS).map(({ name, kind }) => [name, kind]);
  expect([...declaredMetrics(text)].sort()).toEqual(table.sort());
  const staleness = "coatcheck_revocation_staleness_seconds";
  const measured = metricValue(text, `${staleness}_count`) ?? 0;
  expect(measured).toBeGreaterThanOrEqual(2);
  expect(metricValue(text, `${staleness}_bucket`, { le: "60" })).toBe(measured);
  expect(metricValue(text, "coatcheck_probe_rounds_total", { result: "within" })).toBeGreaterThan(
    0,
  );
  expect(metricValue(text, "coatcheck_probe_rounds_total", { result: "exceeded" })).toBe(0);
  expect(metricValue(text, "coatcheck_probe_bound_seconds")).toBe(3);
  const lastSuccess = metricValue(text, "coatcheck_probe_last_success_timestamp_seconds") ?? 0;
  expect(Date.now() / 1000 - lastSuccess).toBeLessThan(600);
}

describe("a probe whose --duration has elapsed", () => {
  it("finishes the round that it has begun", async () => {
    const probe = start([authority.address], "--duration", "100ms");

    await probe.exited;

    expect(probe.stdout).toMatch(/\b1 rounds?\b/);
  });
});
