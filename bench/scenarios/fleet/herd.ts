import assert from "node:assert/strict";

import { sharedMs } from "../../../test/kit/services/service-fleet.js";
import type { Watchers } from "../../load/processes/watchers.js";
import { startRemote } from "../../load/remote.js";
import { MAX_STALENESS_ENV } from "../../load/sdk.js";
import { revoke } from "../../load/streams.js";
import { type BuildOptions, RELEASE } from "../../runner/builds.js";
import { formatNumber } from "../../runner/report/format.js";
import { cpuOf, interleave, measure, type Throughput } from "../../runner/rounds.js";
import type { Bench, Figure, Scenario } from "../../runner/scenario.js";
import { seedSessions } from "../../runner/seed.js";
import { startAuthority, startRedis } from "../../runner/servers.js";
import { cost, ratio } from "../../runner/statistics.js";

const CURRENT = "this build";
const TIME = "Until the last client has caught up";

type Round = Throughput & { readonly ms: number };

export const scenario: Scenario = {
  title: "Mass reconnection",
  question: "How long do 2,000 clients take to catch up after they all reconnect at once?",
  tables: [
    {
      heading: "Measurement",
      rows: { [TIME]: TIME },
      columns: { "This build": `*: ${CURRENT}`, [`Release ${RELEASE}`]: `*: ${RELEASE}` },
    },
  ],
  async run(bench) {
    const count = bench.quick ? 30 : 2_000;
    function side(build: BuildOptions["build"]) {
      // Each round starts its own processes, so a warm-up round would warm up nothing.
      return async ({ isWarmUp }: { isWarmUp: boolean }): Promise<Round[]> =>
        isWarmUp ? [] : [await runRound(bench, count, build)];
    }
    const sides = await interleave(bench, 3, {
      [CURRENT]: side(undefined),
      [RELEASE]: side(RELEASE),
    });
    function timeOf(build: keyof typeof sides): Figure {
      const samples = sides[build].flat().map(({ ms }) => ms);
      return cost(`${TIME}: ${build}`, "ms", samples);
    }
    const times = [timeOf(CURRENT), timeOf(RELEASE)] as const;
    return {
      figures: [
        ...times,
        ratio(`Time for a mass reconnection, relative to release ${RELEASE}`, times, {}),
        ...Object.entries(sides).flatMap(([build, rounds]) =>
          ["server", "Redis", "SDKs"].map((name) => cpuOf(build, rounds.flat(), name)),
        ),
      ],
      notes: [
        `Each build runs its own authority and SDK. A round pauses a process with ${formatNumber(count)} SDK clients, kills and replaces their authority instance, revokes a session, and resumes the process. L is 60 s. Afterwards, every client had a new watch stream and a valid cache lease, and had received the revocation exactly once. No client lost its position in the revocation log.`,
      ],
    };
  },
};

async function runRound(bench: Bench, count: number, build: BuildOptions["build"]): Promise<Round> {
  const redis = await startRedis(bench);
  const options = { env: MAX_STALENESS_ENV, build };
  // Keep one instance running. Without an instance that has followed the log, the replacement
  // would start a new generation and reset every client.
  const steady = await startAuthority(bench, redis, options);
  const { address, port, child } = await startAuthority(bench, redis, options);
  const sdks = await startRemote<Watchers>(bench, "watchers", { args: [address, "sdk"], build });
  await sdks.call("growTo", count);
  const [session] = await seedSessions(address, 1);
  assert(session !== undefined);
  await sdks.call("cacheSessions", [session]);
  await sdks.call("expect", [session]);
  const before = await sdks.call("counters");
  sdks.child.pause();
  await child.kill();
  const instance = await startAuthority(bench, redis, { ...options, port });
  await revoke(instance.api, session);
  const processes = { server: instance.child.pid, Redis: redis.pid, SDKs: sdks.child.pid };
  const round = await measure(processes, async () => {
    const startMs = sharedMs();
    sdks.child.resume();
    await sdks.call("arrivals");
    await sdks.call("untilStreaming");
    return { count, ms: sharedMs() - startMs };
  });
  const after = await sdks.call("counters");
  assert(after.streamsOpened - before.streamsOpened >= count, "Not every SDK reconnected");
  assert.equal(after.resets, before.resets, "An SDK client was reset");
  for (const each of [sdks, instance, steady]) await each.child.kill();
  return round;
}
