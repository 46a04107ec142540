import type { Authority } from "#server/authority/create-authority.ts";
import { createMemoryStore } from "#server/store/memory/memory-store.ts";
import { DAY_MS, HOUR_MS } from "#server/store/statistics.ts";
import { type GetStatsResponse, ListAuditEventsRequest, RevocationReason } from "@coatcheck/proto";
import { beforeEach, describe, expect, it } from "vitest";

import { type SessionApi, failure, invoke } from "../../kit/clients/session-api.ts";
import { deployment } from "../../kit/deployment/vitest.ts";
import { runCli } from "../../kit/process/run-cli.ts";
import { CollectedLog } from "../../kit/telemetry/collected-log.ts";
import { metricValue, scrape } from "../../kit/telemetry/prometheus.ts";
import { ManualClock } from "../../kit/time/manual-clock.ts";

let clock: ManualClock;
let log: CollectedLog;
let authority: Authority;
let api: SessionApi;

beforeEach(async () => {
  clock = new ManualClock(Date.UTC(2030, 0, 1));
  log = new CollectedLog();
  authority = await deployment.startAuthority({
    createStore: (options) => createMemoryStore({ ...options, clock, reapIntervalMs: 0 }),
    metricsListen: { host: "127.0.0.1", port: 0 },
    policies: { week: { idleTimeoutMs: 0, absoluteTimeoutMs: 7 * DAY_MS } },
    log,
  });
  api = deployment.api(authority);
});

async function stats(days: number, tenantId = ""): Promise<GetStatsResponse> {
  return await invoke(api.admin.getStats.bind(api.admin), { days, tenantId });
}

async function logInAndOut(subjects: readonly string[], forMs: number): Promise<void> {
  for (const subject of subjects) await api.create({ subject, policy: "week" });
  clock.advance(forMs);
  for (const subject of subjects)
    await api.revokeSubject({ subject, reason: RevocationReason.USER_LOGOUT });
}

async function runCommand(...args: readonly string[]): Promise<unknown> {
  return JSON.parse((await runCli(["--target", authority.address, "--json", ...args])).stdout);
}

describe("GetStats with a period", () => {
  it("rejects more days than are retained, and a tenant without a period", async () => {
    expect((await failure(stats(32))).metadata).toMatchObject({ field: "days" });
    expect((await failure(stats(0, "acme"))).metadata).toMatchObject({ field: "tenant_id" });
  });

  it("reports active, created, ended, peak, average and unique subjects, per day and in total", async () => {
    await logInAndOut(["ada", "bob", "eve"], 2 * DAY_MS);
    clock.advance(HOUR_MS);
    await logInAndOut(["zoe"], 0);
    await api.create({ subject: "ada" });

    const { activeSessions, period, days } = await stats(4);

    expect(activeSessions).toBe(1n);
    expect(period).toMatchObject({
      ...{ created: 5n, ended: 4n, peakSessions: 3n, uniqueSubjects: 4n },
      revoked: [{ reason: RevocationReason.USER_LOGOUT, count: 4n }],
      averageDuration: { seconds: 36n * 3_600n },
    });
    expect(period?.durations.filter(({ count }) => count > 0n)).toMatchObject([
      { upTo: { seconds: 60n }, count: 1n },
      { upTo: { seconds: 604_800n }, count: 3n },
    ]);
    expect(days.map(({ created }) => created)).toEqual([0n, 3n, 0n, 2n]);
    expect(days.map(({ peakSessions }) => peakSessions)).toEqual([0n, 3n, 3n, 3n]);
  });

  it("excludes other tenants' activity from a tenant's statistics (S-28)", async () => {
    await api.create({ tenantId: "globex" });

    expect(await stats(1, "acme")).toMatchObject({
      activeSessions: 0n,
      period: { created: 0n },
      sessionsCreated: 0n,
      heads: [],
    });
  });
});

describe("one session", () => {
  it("has an age, a touch count, and a timeline from its origin to its expiry", async () => {
    const { session, token } = await api.create({ origin: "login/pod-7" });
    const sessionId = session?.sessionId ?? "";
    clock.advance(90_000);
    await api.validate(token);
    const { usage } = await api.get(sessionId);
    clock.advance(2 * HOUR_MS);
    await invoke(api.admin.reapSessions.bind(api.admin), {});

    const list = api.admin.listAuditEvents.bind(api.admin);
    const { events } = await invoke(list, ListAuditEventsRequest.create({ sessionId }));

    expect(usage).toMatchObject({ age: { seconds: 90n }, recordedUses: 1n });
    expect(events).toMatchObject([
      { method: "expiry" },
      { subject: "alice", origin: "login/pod-7" },
    ]);
  });

  it("leaves a debug line with its id and origin", async () => {
    const { session } = await api.create({ origin: "login/pod-7" });

    expect(log.entries).toContainEqual({
      level: "debug",
      message: "a session was created",
      fields: {
        sessionId: session?.sessionId,
        tenantId: "acme",
        origin: "login/pod-7",
        caller: "local",
      },
    });
  });
});

describe("an operator", () => {
  it("sees session durations, idle times and peak concurrency in the metrics", async () => {
    await api.create({ subject: "ada" });
    await logInAndOut(["bob"], 120_000);

    const { text } = await scrape(authority.metricsAddress ?? "");

    const peaks = [...text.matchAll(/^coatcheck_sessions_active_peak\S+ (\d+)/gm)];
    expect(peaks.reduce((sum, [, peak]) => sum + Number(peak), 0)).toBe(2);
    expect(metricValue(text, "coatcheck_session_duration_seconds_sum")).toBe(120);
    expect(
      ["60", "300"].map((bound) => metricValue(text, "coatcheck_sessions_idle", { up_to: bound })),
    ).toEqual([0, 1]);
  });

  it("gets the number of removed sessions from reap, and how they ended from stats", async () => {
    await api.create();
    clock.advance(2 * HOUR_MS);

    expect(await runCommand("reap", "--once")).toEqual({ removed: 1, more: false });
    expect(await runCommand("stats", "--tenant", "acme")).toMatchObject([
      { day: "2030-01-01", created: 1, expired_idle: 1, average_s: 1_800 },
      { day: "all", active: 0 },
    ]);
  });
});
