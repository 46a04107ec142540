// What applications and operators see on a small Redis, with default limits.

import { setTimeout as sleep } from "node:timers/promises";

import { systemClock } from "#server/base/clock.ts";
import { inspectRedis } from "#server/store/redis/doctor/inspect-redis.ts";
import type { SessionClient } from "@coatcheck/client";
import { session } from "@coatcheck/client/express-session";
import { expect, it } from "vitest";

import { startApplication } from "../../adapters/express-session/application.ts";
import { Visitor } from "../../adapters/express-session/visitor.ts";
import { startConsole } from "../../api/console/deployment.ts";
import { open } from "../../api/console/http.ts";
import { deployment } from "../../kit/deployment/vitest.ts";
import { runCli } from "../../kit/process/run-cli.ts";
import { bytesOfKeys, fillTo, steadyLuaMemory } from "../../kit/redis/memory.ts";

const MIB = 2 ** 20;

async function start(limitBytes: number, config: Record<string, string> = {}) {
  const redis = await deployment.startRedis({
    config: { maxmemory: String(limitBytes), "slowlog-max-len": "0", ...config },
  });
  await steadyLuaMemory(redis.admin);
  const authority = await deployment.startAuthority({ redis: { url: redis.url } });
  const sessions = deployment.sdk(authority);
  await sessions.ready();
  async function doctor() {
    const { namespace } = deployment;
    const findings = await inspectRedis({ url: redis.url, namespace, clock: systemClock });
    return Object.fromEntries(
      findings.map(({ check, level, detail }) => [check, `${level}: ${detail}`]),
    );
  }
  return { authority, sessions, doctor, admin: redis.admin };
}

/** Runs `work` for each number below `count`, a hundred at a time. */
async function times<Result>(count: number, work: (index: number) => Promise<Result>) {
  const results: Result[] = [];
  for (let first = 0; first < count; first += 100) {
    const length = Math.min(100, count - first);
    results.push(...(await Promise.all(Array.from({ length }, (_, index) => work(first + index)))));
  }
  return results;
}

async function logIn(sessions: SessionClient, users: number, attributes = {}): Promise<string[]> {
  const created = await times(users, (index) =>
    sessions.create({ subject: `user-${index}`, attributes }),
  );
  return created.map(({ session }) => session.sessionId);
}

async function writeCarts(sessions: SessionClient, ids: string[], count: number): Promise<void> {
  await times(count, (index) =>
    sessions.update(ids[index % ids.length] ?? "", {
      set: { cart: String(index) },
      invalidateCaches: true,
    }),
  );
}

it("accepts logins after 45,000 updates on 30 MB, and keeps the users' entries", async () => {
  const { authority, sessions, doctor } = await start(30 * MIB);
  const ids = await logIn(sessions, 300);
  expect((await doctor())["history"]).toMatch(
    /^warn: .* evicted before it reaches audit_retention/,
  );

  await writeCarts(sessions, ids, 45_000);

  await logIn(sessions, 300);
  const args = ["audit", "--no-routine", "--limit", "1000", "--json"];
  const { stdout } = await runCli(args, { COATCHECK_TARGET: authority.address });
  expect(stdout.match(/"method": ?"\w+"/g)).toHaveLength(600);
  expect(await doctor()).toMatchObject({
    capacity: expect.stringMatching(
      /^ok: 600 stored sessions \(about 0 anonymous\) use .* About \d+ more sessions fit/,
    ) as string,
    "audit-chain": expect.stringMatching(/^ok/) as string,
  });
});

it.each(["2048", "64"])(
  "predicts how many sessions fit with hash-max-listpack-value %s, and then says why logins fail",
  async (listpack) => {
    const { sessions, doctor, admin } = await start(16 * MIB, {
      "hash-max-listpack-value": listpack,
    });
    const attributes = { profile: "x".repeat(200) };
    const ids = await logIn(sessions, 1_000, attributes);
    const [, reported, predicted] =
      /use about ([\d.]+) MiB.* About (\d+) more/.exec((await doctor())["capacity"] ?? "") ?? [];
    const actual = await bytesOfKeys(admin, "*}:s:*", "*}:u:*", "*}:x");
    expect(Math.abs((Number(reported) * MIB) / actual - 1)).toBeLessThan(0.2);

    let fitted = 0;
    // A login waits only 750 ms for history to be evicted, so the first refusal can come early.
    for (const burst of ["first", "second"]) {
      const filling = times(100_000, async (index) => {
        await sessions.create({ subject: `${burst}-${index}`, attributes });
        fitted += 1;
      });
      await expect(filling).rejects.toMatchObject({
        reason: "store-full",
        message: expect.stringContaining("sessions or other keys fill it") as string,
      });
      await sleep(2_000);
    }

    expect(Math.abs(Number(predicted) / fitted - 1)).toBeLessThan(0.15);
    expect((await doctor())["capacity"]).toMatch(
      /^warn: .* Raise maxmemory.*EVICT_UNUSED_SESSIONS/,
    );
    await expect(sessions.revoke({ sessionId: ids[0] ?? "" })).resolves.toMatchObject({
      found: true,
    });
  },
);

it("opens the console on the logins, behind 7,500 cart writes and 3,000 visits", async () => {
  const { authority, sessions, doctor } = await start(0);
  await writeCarts(sessions, await logIn(sessions, 200), 7_500);
  await times(3_000, () => sessions.create());
  expect((await doctor())["capacity"]).toMatch(
    /3200 stored sessions \(about (?:2[89]|3[0-2])\d\d anonymous/,
  );
  const { call } = await open(await startConsole([], { COATCHECK_TARGET: authority.address }));

  const search = { tenant: "", subject: "", sessionId: "", maxAgeMs: 0, cursor: "" };
  async function subjects(name: string, request: object): Promise<string[]> {
    const { rows } = (await call(name, request)) as { rows: { subject: string }[] };
    return rows.map(({ subject }) => subject.replace(/-\d+/, ""));
  }
  expect(await subjects("recent", { tenant: "" })).toEqual(Array(20).fill("user"));
  expect(await subjects("audit", search)).toEqual(Array(50).fill("user"));
  expect(await subjects("audit", { ...search, routine: true })).toEqual(Array(50).fill(""));
});

it("serves a route that never uses the session at 90 %, and counts and logs the failed save", async () => {
  const { sessions, admin } = await start(32 * MIB);
  const warnings: unknown[] = [];
  const logger = {
    debug: () => 0,
    info: () => 0,
    error: () => 0,
    warn: (...line: unknown[]) => warnings.push(line),
  };
  const application = await startApplication(
    session(sessions, { subject: "passport", logger }),
    (app) => {
      app.get("/health", (_request, response) => response.send("up"));
    },
  );
  const user = new Visitor([application]);
  await user.send("/login?username=7&password=right");
  await fillTo(admin, 32 * MIB, 0.9);

  const health = await new Visitor([application]).send("/health");

  expect([health.status, await health.text(), health.headers.getSetCookie()]).toEqual([
    200,
    "up",
    [],
  ]);
  expect(sessions.status().counters.unsavedSessions).toBe(1);
  expect(warnings).toEqual([
    ["could not save a new session without data", { cause: "store-full" }],
  ]);
  // Data must not be lost silently, and the empty session after a logout has none.
  expect((await new Visitor([application]).send("/set?cart=1")).status).toBe(503);
  expect((await user.send("/logout")).status).toBe(302);
  expect(user.token).toBeUndefined();
});
