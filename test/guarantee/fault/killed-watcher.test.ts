// Tests watchers that are processes of their own, with an authority process on Redis.

import { readFileSync, writeFileSync } from "node:fs";
import { join } from "node:path";

import type { SessionClient } from "@coatcheck/client";
import { buildSync } from "esbuild";
import { beforeAll, expect, inject, it } from "vitest";

import { productionDeployment as deployment } from "../../kit/deployment/vitest.ts";
import { type Child, ROOT, startProcess } from "../../kit/process/child.ts";
import { createTemporaryFolder } from "../../kit/process/compile.ts";
import { repetitions } from "../../kit/random/scale.ts";
import { eventually } from "../../kit/time/eventually.ts";

const KILLS = repetitions(50, 3);
const REVOCATIONS = 200 * KILLS;

interface Setup {
  readonly issuer: SessionClient;
  readonly startWatcher: (...flags: string[]) => Child;
  /** The lines that the watchers have recorded: session ids and gaps. */
  readonly recorded: () => string[];
}

let bundle = "";

beforeAll(() => {
  // A bundle starts several times faster than the sources do.
  bundle = join(createTemporaryFolder("watcher"), "watcher.mjs");
  buildSync({
    entryPoints: [`${ROOT}test/guarantee/fault/killed-watcher-process.ts`],
    outfile: bundle,
    ...{ bundle: true, platform: "node", format: "esm", target: "es2025" },
    conditions: ["@coatcheck/source"],
    banner: {
      js: 'const require = (await import("node:module")).createRequire(import.meta.url), __dirname = "";',
    },
  });
});

async function startSetup(limits: object = {}, redisUrl = inject("redisUrl")): Promise<Setup> {
  const patient = { store_wait_max: "10s", event_loop_delay_max: "0s" };
  const configuration = { limits: { ...patient, ...limits } };
  const folder = deployment.folder();
  writeFileSync(join(folder, "events"), "");
  const { address } = await deployment.startAuthorityProcess({ redisUrl, configuration });
  const issuer = deployment.sdk(address, { deadlineMs: 60_000 });
  await issuer.ready();
  return {
    issuer,
    startWatcher: (...flags) =>
      deployment.adopt(startProcess(process.execPath, [bundle, address, folder, ...flags])),
    recorded: () => readFileSync(join(folder, "events"), "utf8").split("\n").slice(0, -1),
  };
}

/** Makes `count` calls, 50 at a time, and returns their results. */
async function repeat<T>(count: number, call: () => Promise<T>): Promise<T[]> {
  const results: T[] = [];
  while (results.length < count) {
    const length = Math.min(50, count - results.length);
    results.push(...(await Promise.all(Array.from({ length }, call))));
  }
  return results;
}

async function createAndRevoke(issuer: SessionClient): Promise<string> {
  const { sessionId } = (await issuer.create()).session;
  await issuer.revoke({ sessionId });
  return sessionId;
}

it("a watcher that is killed repeatedly during revocations sees every one", async () => {
  const { issuer, startWatcher, recorded } = await startSetup();
  const revoked: string[] = [];
  let watcher = startWatcher();
  await watcher.waitForLine(/connected/);

  for (let kill = 0; kill < KILLS; kill += 1) {
    // Half of a round's revocations race the watcher's start, and the other half race its death.
    const half = REVOCATIONS / KILLS / 2;
    revoked.push(...(await repeat(half, () => createAndRevoke(issuer))));
    await watcher.waitForLine(/connected/);
    const revoking = repeat(half, () => createAndRevoke(issuer));
    await watcher.waitForLine(/revoked/);
    expect(await watcher.kill("SIGKILL")).toEqual({ code: null, signal: "SIGKILL" });
    watcher = startWatcher();
    revoked.push(...(await revoking));
  }
  await eventually(() => new Set(recorded()).size >= REVOCATIONS, { intervalMs: 200 });

  expect(new Set(revoked).size).toBe(REVOCATIONS);
  expect([...new Set(recorded())].sort()).toEqual(revoked.sort());
  // Only the event that was being handled at a kill is delivered again.
  expect(recorded().length).toBeLessThanOrEqual(REVOCATIONS + KILLS);
}, 600_000);

it("a watcher whose checkpoint has been trimmed sees a gap, and then new events", async () => {
  const { issuer, startWatcher, recorded } = await startSetup({
    log_events: 1_000,
    watch_ring_events: 1_024,
  });
  const killed = startWatcher();
  await killed.waitForLine(/connected/);
  await killed.kill();
  // One subject's events are in one partition.
  await repeat(1_100, () => issuer.revokeSubject("alice"));

  await startWatcher().waitForLine(/gap/);
  const sessionId = await createAndRevoke(issuer);
  await eventually(() => recorded().includes(sessionId));

  expect(recorded()).toEqual(["gap too-old", sessionId]);
});

it("a watcher sees a gap after Redis has restarted", async () => {
  const redis = await deployment.startRedis({
    config: { appendonly: "yes", appendfsync: "always" },
  });
  const { startWatcher, recorded } = await startSetup({}, redis.url);
  const watcher = startWatcher();
  await watcher.waitForLine(/connected/);

  await redis.restart();
  await watcher.waitForLine(/gap/);

  expect(new Set(recorded())).toEqual(new Set(["gap new-generation"]));
});

async function createBrief(issuer: SessionClient, count: number): Promise<string[]> {
  const created = await repeat(count, () => issuer.create({ absoluteTimeoutMs: 1_000 }));
  return created.map(({ session }) => session.sessionId);
}

function hasAll(lines: readonly string[], sessionIds: readonly string[]): boolean {
  const seen = new Set(lines);
  return sessionIds.every((sessionId) => seen.has(sessionId));
}

it("a watcher that is killed repeatedly during expiries sees every one, and no gap", async () => {
  const kills = repetitions(10, 2);
  const { issuer, startWatcher, recorded } = await startSetup();
  const expired: string[] = [];
  let watcher = startWatcher("--expiries");
  await watcher.waitForLine(/connected/);

  for (let kill = 0; kill < kills; kill += 1) {
    expired.push(...(await createBrief(issuer, 1_000)));
    await watcher.waitForLine(/expired/);
    await watcher.kill("SIGKILL");
    watcher = startWatcher("--expiries");
  }
  await eventually(() => hasAll(recorded(), expired), { intervalMs: 200 });

  expect(new Set(expired).size).toBe(1_000 * kills);
  expect([...new Set(recorded())].sort()).toEqual(expired.sort());
  expect(recorded().length).toBeLessThanOrEqual(expired.length + kills);
}, 600_000);

it("a watcher sees each expiry or a gap, across its restart and a failover", async () => {
  const count = repetitions(4_500, 1_000);
  const redis = await deployment.startRedis({ topology: "replicated" });
  const { issuer, startWatcher, recorded } = await startSetup({}, redis.url);
  const killed = startWatcher("--expiries");
  await killed.waitForLine(/connected/);
  const replicated = await createBrief(issuer, count);
  await killed.waitForLine(/expired/);
  await killed.kill("SIGKILL");
  await redis.admin.set("replicated", 1);
  expect(await redis.admin.wait(2, 60_000)).toBe(2);
  let lost: string[] = [];
  await redis.failOverLosingWrites(async () => {
    lost = await createBrief(issuer, 1_000);
    // These sessions expire on the old primary, while no watcher runs.
    const last = lost.at(-1) ?? "";
    await eventually(async () => (await issuer.get(last)).state === "expired");
  });
  redis.redirectEndpoint();
  const beforeRestart = recorded();
  await eventually(() => repeat(50, () => issuer.create()));

  startWatcher("--expiries");
  const later = await createBrief(issuer, count);
  await eventually(() => hasAll(recorded(), [...replicated, ...later]), { intervalMs: 200 });

  expect(new Set([...replicated, ...lost, ...later]).size).toBe(2 * count + 1_000);
  expect(beforeRestart.filter((line) => line.startsWith("gap"))).toEqual([]);
  const seen = new Set(recorded());
  expect(lost.filter((sessionId) => seen.has(sessionId))).toEqual([]);
  expect(recorded().filter((line) => line.endsWith(" in expiries"))).toEqual([
    "gap new-generation in expiries",
  ]);
}, 600_000);
