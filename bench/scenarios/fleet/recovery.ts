import { setTimeout as sleep } from "node:timers/promises";

import { sharedMs } from "../../../test/kit/services/service-fleet.js";
import { DEFAULT_LIMITS } from "../../load/priority-calls.js";
import type { BusyFleet } from "../../load/processes/busy-fleet.js";
import { startRemote } from "../../load/remote.js";
import { pinToCores } from "../../runner/cores.js";
import { formatNumber } from "../../runner/report/format.js";
import type { Bench, Scenario } from "../../runner/scenario.js";
import { seedSessions } from "../../runner/seed.js";
import { startAuthority, startRedis } from "../../runner/servers.js";
import { cost } from "../../runner/statistics.js";

const FULL = {
  rounds: 3,
  sdks: 40,
  sessions: 2_000,
  perSecond: 20_000,
  coldMs: 18_000,
  frozenMs: 6_000,
  resumedMs: 8_000,
};
const QUICK = {
  rounds: 1,
  sdks: 4,
  sessions: 50,
  perSecond: 400,
  coldMs: 500,
  frozenMs: 500,
  resumedMs: 500,
};
/** The SDK's default `deadlineMs`. */
const DEADLINE_MS = 1_000;
const INTERVAL_MS = 250;
const SERVED_MIN = 0.95;

export const scenario: Scenario = {
  title: "Cold start and recovery of a busy fleet",
  question:
    "How soon is a busy fleet served when it starts with empty caches, and after the authority was frozen?",
  tables: [
    {
      heading: "Until 95% are served",
      rows: { "from cold": "From cold", "after the authority resumes": "After the freeze" },
      columns: {
        Time: "Time until 95% are served, *",
      },
    },
  ],
  async run(bench) {
    const plan = bench.quick ? QUICK : FULL;
    const rounds: Awaited<ReturnType<typeof runRound>>[] = [];
    while (rounds.length < plan.rounds) {
      bench.progress(`round ${rounds.length + 1} of ${plan.rounds}`);
      rounds.push(await runRound(bench, plan));
    }
    const cold = rounds.map(({ coldMs }) => coldMs / 1000);
    const resumed = rounds.map(({ resumedMs }) => resumedMs / 1000);
    const points = rounds.flatMap(({ shares }, round) =>
      shares.map((share, index) => ({
        series: `Round ${round + 1}`,
        x: (index * INTERVAL_MS) / 1000,
        y: 100 * share,
      })),
    );
    const frozen = `${plan.coldMs / 1000} s to ${(plan.coldMs + plan.frozenMs) / 1000} s`;
    return {
      figures: [
        { ...cost("Time until 95% are served, from cold", "s", cold), target: { atMost: 12 } },
        {
          ...cost("Time until 95% are served, after the authority resumes", "s", resumed),
          target: { atMost: 2 },
        },
      ],
      plots: [
        {
          title: `Validations served; the authority is frozen from ${frozen}`,
          x: { title: "Time since the cold start (s)" },
          y: { title: "Served (% of offered)" },
          points,
        },
      ],
      notes: [
        `One process runs ${plan.sdks} SDK clients and offers ${formatNumber(plan.perSecond)} validations per second in an open loop, each with a random client and a random one of ${formatNumber(plan.sessions)} sessions. The clients and the authority have default settings. Each round starts new processes, and the load begins when \`ready()\` has resolved. The authority is frozen with SIGSTOP from ${frozen}. ${rounds[0]?.pinning ?? ""}`,
        `A validation is served if its result is valid and arrives within ${DEADLINE_MS / 1000} s of the time at which it was due. A validation that the generator cannot issue by then is skipped and counts as not served. Validations are grouped by due time into intervals of ${INTERVAL_MS} ms, and each figure is the end of the last interval in which less than 95% were served. A fleet that never recovers shows the length of the phase: ${plan.coldMs / 1000} s from cold, or ${plan.resumedMs / 1000} s after the freeze.`,
      ],
    };
  },
};

async function runRound(bench: Bench, plan: typeof FULL) {
  const redis = await startRedis(bench);
  const limits = bench.quick ? {} : DEFAULT_LIMITS;
  const { address, child } = await startAuthority(bench, redis, { limits });
  const sessions = await seedSessions(address, plan.sessions);
  const args = [address, String(plan.sdks)];
  const fleet = await startRemote<BusyFleet>(bench, "busy-fleet", { args });
  const pinning = pinToCores(
    { "the authority": child.pid, Redis: redis.pid },
    { "the clients": fleet.child.pid },
  );
  async function freeze(): Promise<number> {
    await sleep(plan.coldMs);
    child.pause();
    await sleep(plan.frozenMs);
    child.resume();
    return sharedMs();
  }
  const [{ startMs, shares }, resumedAtMs] = await Promise.all([
    fleet.call("offer", {
      sessions,
      perSecond: plan.perSecond,
      durationMs: plan.coldMs + plan.frozenMs + plan.resumedMs,
      deadlineMs: DEADLINE_MS,
      intervalMs: INTERVAL_MS,
    }),
    freeze(),
  ]);
  await fleet.child.kill();
  await child.kill("SIGTERM");
  return {
    shares,
    pinning,
    coldMs: recoveryMs(shares.slice(0, plan.coldMs / INTERVAL_MS)),
    resumedMs: Math.max(0, startMs + recoveryMs(shares) - resumedAtMs),
  };
}

/** The end of the last interval in which too few validations were served. */
function recoveryMs(shares: readonly number[]): number {
  return (shares.findLastIndex((share) => share < SERVED_MIN) + 1) * INTERVAL_MS;
}
