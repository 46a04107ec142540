import assert from "node:assert/strict";

import { sharedMs } from "../../../fixtures/service-fleet.js";
import { startAuthority, startRedis } from "../../core/deployment.js";
import { cpuOf, interleave, measure, rateOf } from "../../core/rounds.js";
import type { Bench, Scenario } from "../../core/scenario.js";
import { seedSessions } from "../../core/seed.js";
import { ratio } from "../../core/statistics.js";
import { asItIs, connect, PATHS } from "../../fleet/bare-service.js";
import { cost, latency } from "../../fleet/figures.js";
import { paced } from "../../fleet/load.js";
import type { Watchers } from "../../fleet/processes/watchers.js";
import { startRemote } from "../../fleet/remote.js";
import { LONGEST_BOUND } from "../../fleet/sdk.js";
import { openApi, startBare } from "../../fleet/start-bare.js";
import { revoke } from "../../fleet/streams.js";

export const scenario: Scenario = {
  question: "In health, for how long after RevokeSession's OK does another service still accept?",
  async run(bench) {
    const redis = await startRedis(bench);
    const { address, child } = await startAuthority(bench, redis, { env: LONGEST_BOUND });
    const roundTrips = await openEcho(bench, address);
    const api = openApi(bench, address);
    const service = await startRemote<Watchers>(bench, "watchers", { args: [address, "sdk"] });
    await service.call("growTo", 1);
    async function revokeAt(perSecond: number, count: number) {
      const sessions = await seedSessions(address, count);
      await service.call("hold", sessions);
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
      const dropped = await service.call("arrivals");
      function since(startsMs: readonly number[]): number[] {
        return dropped.map(({ lastMs }, index) => Math.max(0, lastMs - (startsMs[index] ?? NaN)));
      }
      return { ...rate, afterCall: since(calledMs), afterOk: since(okMs) };
    }
    const [few, some, many] = bench.quick ? [1, 40, 100] : [3, 400, 2_000];
    const bare: number[][] = [];
    const ours = await interleave(bench, 5, {
      "1/s": ({ isWarmUp }) => revokeAt(1, isWarmUp ? 1 : few),
      "200/s": async ({ isWarmUp }) => {
        if (isWarmUp) await roundTrips(2_000, many);
        else bare.push(await roundTrips(200, some));
        return await revokeAt(200, some);
      },
      "2000/s": () => revokeAt(2_000, many),
    });
    const roundTrip = latency("bare round trip", bare, 99);
    return {
      figures: [
        ratio(
          "OK → last acceptance at 200 revocations/s / bare round trip, both p99",
          [
            latency(
              "ours",
              ours["200/s"].map(({ afterOk }) => afterOk),
              99,
            ),
            roundTrip,
          ],
          { row: "m", atMost: 2 },
        ),
        latency("bare round trip", bare, 50),
        roundTrip,
        ...Object.entries(ours).flatMap(([side, rounds]) => {
          const afterOk = rounds.map((round) => round.afterOk);
          const afterCall = rounds.map((round) => round.afterCall);
          const late = afterOk.map((all) => (100 * all.filter((ms) => ms > 0).length) / all.length);
          return [
            ...[50, 99].map((percent) => latency(`${side}: OK → dropped`, afterOk, percent)),
            ...[50, 99].map((percent) => latency(`${side}: call → dropped`, afterCall, percent)),
            cost(`${side}: dropped after the OK`, "%", late),
            // At 1/s the CPU time is that of an idle replica.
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
        "The SDK is a process of its own and had each session cached. The last acceptance is the instant at which it dropped the session, checked by peek; one before the OK counts as 0.",
        `A round has ${few}, ${some} and ${many} revocations, sent by the clock; the rates that were reached are above. The baseline echoes a recorded message 200 times a second on a grpc-js stream.`,
      ],
    };
  },
};

/** Opens a stream to a bare server, and returns the function that times round trips on it, in ms. */
async function openEcho(
  bench: Bench,
  authority: string,
): Promise<(perSecond: number, count: number) => Promise<number[]>> {
  const { address, message } = await startBare(bench, authority);
  const client = connect(address);
  const stream = client.makeBidiStreamRequest(PATHS.echo, asItIs, asItIs);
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
