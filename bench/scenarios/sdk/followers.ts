import { setTimeout as sleep } from "node:timers/promises";

import { eventually } from "../../../test/kit/time/eventually.ts";
import { COPIES_NOTE, seedByCopying } from "../../load/copy-sessions.ts";
import { startInstance } from "../../load/instance.ts";
import type { FollowingService } from "../../load/processes/following-service.ts";
import { startRemote } from "../../load/remote.ts";
import { openSdk } from "../../load/sdk.ts";
import { hasDefaultTimeouts } from "../../load/setup.ts";
import { withCleanUp, withOptions } from "../../runner/run-scenario.ts";
import type { Bench, Figure, Scenario } from "../../runner/scenario.ts";
import { startAuthority } from "../../runner/servers.ts";
import { cost, count, prefixed, ratio } from "../../runner/statistics.ts";

const FULL = { followers: 100_000, rounds: 3, users: 10_000, rate: 200, seconds: 10 };
const QUICK = { followers: 1_000, rounds: 1, users: 500, rate: 50, seconds: 1 };
type Plan = typeof FULL;

const DEFAULT_LIMITS = { store_wait_max: undefined, event_loop_delay_max: undefined };
const RECHECKS_MAX_MS = 120_000;

export const scenario: Scenario = {
  title: "Many followers in one process",
  question:
    "How soon does a tenant's revocation end every followed connection, and what do their rechecks cost after a restart?",
  parts: ["revoke", "restart"],
  options: {
    followers: { type: "string", description: "followed sessions, a multiple of 10,000" },
    rounds: { type: "string", description: "rounds of the part `revoke`" },
  },
  tables: [
    {
      heading: "revokeTenant",
      rows: { few: "10,000 followers", many: "100,000 followers" },
      columns: {
        "Until the last abort": "*, last abort",
        Calls: "*, calls",
        "CPU per follower": "*, CPU per follower",
      },
    },
    {
      heading: "Restart of the only instance",
      rows: { "restart without followers": "No followers", restart: "100,000 followers" },
      columns: {
        "Until the last recheck": "*, last recheck",
        "Failed requests": "*, failed requests",
        "Of these, after the first success": "*, failed requests after the first success",
        "Closed connections": "*, closed connections",
      },
    },
  ],
  async run(bench) {
    const plan = withOptions(bench, bench.quick ? QUICK : FULL);
    const figures: Figure[] = [];
    if (bench.parts.includes("revoke")) figures.push(...(await revocationFigures(bench, plan)));
    if (bench.parts.includes("restart")) figures.push(...(await restartFigures(bench, plan)));
    return {
      figures,
      notes: [
        `One process with default options follows each session once, with an abort listener and without a socket. ${COPIES_NOTE}`,
        "Another process calls `revokeTenant`, and the time runs from the start of that call. The calls and the CPU time are those of the following process.",
        `The restart follows a SIGKILL, and each of its rows is a single run. From the kill on, the process also validates ${plan.rate} sessions per second that it does not follow. Requests fail in both rows until the client has reconnected. The time of the rechecks runs from when the new instance is ready.`,
      ],
    };
  },
};

/** Starts an instance, and a service that follows `followers` sessions. */
async function startFollowing(bench: Bench, followers: number, users = 0) {
  const limits = hasDefaultTimeouts(bench) ? DEFAULT_LIMITS : {};
  const instance = await startInstance(bench, { limits });
  const sessions = await seedByCopying(bench, instance, followers + users);
  const tokens = sessions.map(({ token }) => token);
  const service = await startRemote<FollowingService>(bench, "following-service", {
    args: [instance.address],
  });
  bench.progress(`following ${followers} sessions`);
  await service.call("follow", tokens.slice(users));
  return { instance, limits, service, userTokens: tokens.slice(0, users) };
}

async function measureRevocation(bench: Bench, followers: number) {
  const { instance, service } = await startFollowing(bench, followers);
  const admin = await openSdk(instance.address);
  bench.defer(() => admin.close());
  const startMs = Date.now();
  const [{ atMs, cpuUs, calls }] = await Promise.all([
    service.call("untilAllAborted"),
    admin.revokeTenant(),
  ]);
  return { ms: atMs - startMs, cpuUs: cpuUs / followers, calls };
}

async function revocationFigures(bench: Bench, plan: Plan): Promise<Figure[]> {
  async function measure(name: string, followers: number): Promise<[Figure, ...Figure[]]> {
    const rounds: Awaited<ReturnType<typeof measureRevocation>>[] = [];
    while (rounds.length < plan.rounds)
      rounds.push(await withCleanUp(bench, (own) => measureRevocation(own, followers)));
    const [times, cpu] = [rounds.map(({ ms }) => ms), rounds.map(({ cpuUs }) => cpuUs)];
    const calls = Math.max(...rounds.map((round) => round.calls));
    return [
      cost(`${name}, CPU per follower`, "µs", cpu),
      { ...cost(`${name}, last abort`, "ms", times), target: { atMost: 3_000 } },
      { ...count(`${name}, calls`, calls), target: { atMost: 0 } },
    ];
  }
  const few = await measure("few", plan.followers / 10);
  const many = await measure("many", plan.followers);
  const name = "CPU per follower with ten times as many followers";
  return [...few, ...many, ratio(name, [many[0], few[0]], { atMost: 1.5 })];
}

async function measureRestart(bench: Bench, plan: Plan) {
  const { followers, users, rate, seconds } = plan;
  const { instance, limits, service, userTokens } = await startFollowing(bench, followers, users);
  bench.progress("restarting");
  await instance.child.kill("SIGKILL");
  await service.call("startRequests", userTokens, rate);
  await startAuthority(bench, instance.redis, { port: instance.port, limits });
  const startMs = performance.now();
  await eventually(
    async () => {
      const { hasRecovered, rechecks, closed } = await service.call("read");
      return hasRecovered && rechecks + closed >= followers;
    },
    { timeoutMs: RECHECKS_MAX_MS, intervalMs: 100 },
  );
  const rechecksMs = performance.now() - startMs;
  await sleep(1000 * seconds);
  return { rechecksMs, ...(await service.call("read")) };
}

async function restartFigures(bench: Bench, plan: Plan): Promise<Figure[]> {
  const idle = await withCleanUp(bench, (own) => measureRestart(own, { ...plan, followers: 0 }));
  const busy = await withCleanUp(bench, (own) => measureRestart(own, plan));
  const late = "failed requests after the first success";
  return [
    ...prefixed("restart without followers", [
      count("failed requests", idle.failed),
      count(late, idle.failedAfterRecovery),
    ]),
    ...prefixed("restart", [
      cost("last recheck", "s", [busy.rechecksMs / 1000]),
      count("failed requests", busy.failed),
      { ...count(late, busy.failedAfterRecovery), target: { atMost: idle.failedAfterRecovery } },
      { ...count("closed connections", busy.closed), target: { atMost: 0 } },
    ]),
  ];
}
