import assert from "node:assert/strict";

import type { AuthorityProcess } from "../../../test/kit/deployment/deployment.ts";
import { sharedMs } from "../../../test/kit/services/service-fleet.ts";
import { connect, passThrough, PATHS } from "../../load/bare-service.ts";
import type { Watchers } from "../../load/processes/watchers.ts";
import { startRemote } from "../../load/remote.ts";
import { MAX_STALENESS_ENV } from "../../load/sdk.ts";
import { startBareServer } from "../../load/start-bare.ts";
import { revoke } from "../../load/streams.ts";
import { paced } from "../../runner/concurrency.ts";
import { formatNumber } from "../../runner/report/format.ts";
import { cpuOf, interleave, measure, rateOf } from "../../runner/rounds.ts";
import type { Bench, Scenario } from "../../runner/scenario.ts";
import { seedSessions } from "../../runner/seed.ts";
import { startAuthority, startRedis } from "../../runner/servers.ts";
import { cost, latency, ratio } from "../../runner/statistics.ts";

export const scenario: Scenario = {
  title: "Staleness in normal operation",
  question: "When nothing fails, how long does another service keep accepting a revoked session?",
  tables: [
    {
      heading: "Revocations per second",
      rows: {
        "1/s": "1",
        "200/s": "200",
        "2000/s": "2,000",
      },
      columns: {
        "After the OK, p50": "*: OK → dropped, p50",
        "After the OK, p99": "*: OK → dropped, p99",
        "After the call started, p50": "*: call → dropped, p50",
        "After the call started, p99": "*: call → dropped, p99",
      },
    },
  ],
  async run(bench) {
    const redis = await startRedis(bench);
    const authority = await startAuthority(bench, redis, { env: MAX_STALENESS_ENV });
    const { address, api, child } = authority;
    const roundTrips = await openEcho(bench, authority);
    const service = await startRemote<Watchers>(bench, "watchers", { args: [address, "sdk"] });
    await service.call("growTo", 1);
    async function revokeAt(perSecond: number, count: number) {
      const sessions = await seedSessions(address, count);
      await service.call("cacheSessions", sessions);
      await service.call("expect", sessions);
      const calledMs: number[] = [];
      const okMs: number[] = [];
      const rate = await measure({ server: child.pid, Redis: redis.pid }, async () => {
        await paced({ count, perSecond }, async (index) => {
          calledMs[index] = sharedMs();
          await revoke(api, sessions[index] ?? assert.fail());
          okMs[index] = sharedMs();
        });
        return { count };
      });
      const arrivals = await service.call("arrivals");
      function since(startsMs: readonly number[]): number[] {
        return arrivals.map(({ lastMs }, index) => Math.max(0, lastMs - (startsMs[index] ?? NaN)));
      }
      return { ...rate, afterCall: since(calledMs), afterOk: since(okMs) };
    }
    const [lowCount, mediumCount, highCount] = bench.quick ? [1, 40, 100] : [3, 400, 2_000];
    const baselineTimes: number[][] = [];
    const roundsByRate = await interleave(bench, 5, {
      "1/s": ({ isWarmUp }) => revokeAt(1, isWarmUp ? 1 : lowCount),
      "200/s": async ({ isWarmUp }) => {
        if (isWarmUp) await roundTrips(2_000, highCount);
        else baselineTimes.push(await roundTrips(200, mediumCount));
        return await revokeAt(200, mediumCount);
      },
      "2000/s": () => revokeAt(2_000, highCount),
    });
    const roundTrip = latency("bare round trip", baselineTimes, 99);
    return {
      figures: [
        ratio(
          "p99 delay after the revocation returned OK, at 200 revocations per second, relative to the baseline's p99",
          [
            latency(
              "ours",
              roundsByRate["200/s"].map(({ afterOk }) => afterOk),
              99,
            ),
            roundTrip,
          ],
          { atMost: 2 },
        ),
        latency("bare round trip", baselineTimes, 50),
        roundTrip,
        ...Object.entries(roundsByRate).flatMap(([side, rounds]) => {
          const afterOk = rounds.map((round) => round.afterOk);
          const afterCall = rounds.map((round) => round.afterCall);
          const late = afterOk.map((all) => (100 * all.filter((ms) => ms > 0).length) / all.length);
          return [
            ...[50, 99].map((percent) => latency(`${side}: OK → dropped`, afterOk, percent)),
            ...[50, 99].map((percent) => latency(`${side}: call → dropped`, afterCall, percent)),
            cost(`${side}: dropped after the OK`, "%", late),
            // At one revocation per second, the CPU time would only show an idle instance.
            ...(side === "1/s"
              ? []
              : [
                  rateOf(side, rounds),
                  cpuOf(side, rounds, "server"),
                  cpuOf(side, rounds, "Redis"),
                ]),
          ];
        }),
      ],
      notes: [
        "An SDK client in its own process caches each session. The scenario records when the client stops accepting the session, and confirms that with `peek`. A value of 0 means that the client stopped accepting the session before the revocation call returned OK.",
        `For the three rates in the table, in order, one round consists of ${lowCount}, ${mediumCount} and ${formatNumber(highCount)} revocations, sent on a fixed schedule. The baseline is the round trip of a recorded message on a plain grpc-js stream, 200 times per second.`,
      ],
    };
  },
};

/**
 * Opens a stream to a bare server, and returns the function that times round trips on it, in ms.
 */
async function openEcho(
  bench: Bench,
  authority: AuthorityProcess,
): Promise<(perSecond: number, count: number) => Promise<number[]>> {
  const { address, message } = await startBareServer(bench, authority);
  const client = connect(address);
  const stream = client.makeBidiStreamRequest(PATHS.echo, passThrough, passThrough);
  bench.defer(() => {
    stream.on("error", () => undefined).cancel();
    client.close();
  });
  const waiting: ((echo: Buffer) => void)[] = [];
  stream.on("data", (echo: Buffer) => waiting.shift()?.(echo));
  return async (perSecond, count) => {
    const times: number[] = [];
    await paced({ count, perSecond }, async () => {
      const sentMs = sharedMs();
      stream.write(message);
      const echo = await new Promise<Buffer>((resolve) => waiting.push(resolve));
      times.push(sharedMs() - sentMs);
      assert(echo.equals(message), "The echo is not the message");
    });
    return times;
  };
}
