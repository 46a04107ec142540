import assert from "node:assert/strict";
import { setTimeout as sleep } from "node:timers/promises";

import type { Replica } from "../../../fixtures/replica.js";
import { sharedMs } from "../../../fixtures/service-fleet.js";
import { startAuthority, startRedis } from "../../core/deployment.js";
import { cpuOf, interleave, measure, type Throughput } from "../../core/rounds.js";
import type { Bench, Figure, Scenario } from "../../core/scenario.js";
import { type Seeded, seedSessions } from "../../core/seed.js";
import { median, ratio } from "../../core/statistics.js";
import { latency } from "../../fleet/figures.js";
import type { Watchers } from "../../fleet/processes/watchers.js";
import { startRemote } from "../../fleet/remote.js";
import { LONGEST_BOUND } from "../../fleet/sdk.js";
import { openApi, startBare } from "../../fleet/start-bare.js";
import { revoke } from "../../fleet/streams.js";

interface Size {
  readonly watchers: number;
  /** In each round. */
  readonly revocations: number;
}

const SIZES: readonly Size[] = [
  { watchers: 1, revocations: 100 },
  { watchers: 100, revocations: 100 },
  { watchers: 1_000, revocations: 100 },
  { watchers: 5_000, revocations: 10 },
];
const QUICK_SIZES: readonly Size[] = [{ watchers: 20, revocations: 10 }];
/** The pause before each revocation, in ms, so that none is coalesced with the one before. */
const PAUSE_MS = 6;

/** The times from each call until the first watcher knew, and the last, in ms. */
interface Round extends Throughput {
  readonly first: readonly number[];
  readonly last: readonly number[];
}

export const scenario: Scenario = {
  question: "How long after RevokeSession is called does the last of many watchers know?",
  async run(bench) {
    // Each SDK has two connections of its own here.
    const options = { env: LONGEST_BOUND, limits: { connections_max: 20_000 } };
    const ofStreams = await startAuthority(bench, await startRedis(bench), options);
    const ofSdks = await startAuthority(bench, await startRedis(bench), options);
    const bare = await openSide(bench, await startBare(bench, ofStreams.address), "stream");
    const streams = await openSide(bench, ofStreams, "stream");
    const sdks = await openSide(bench, ofSdks, "sdk");
    const sizes = bench.quick ? QUICK_SIZES : SIZES;
    const figures: Figure[] = [];
    const points = [];
    for (const size of sizes) {
      const { watchers } = size;
      bench.progress(`${watchers} watchers`);
      const rounds = await interleave(bench, 3, {
        bare: ({ isWarmUp }) => bare(size, isWarmUp),
        streams: ({ isWarmUp }) => streams(size, isWarmUp),
        SDKs: ({ isWarmUp }) => sdks(size, isWarmUp),
      });
      const target = watchers === 1_000 || bench.quick ? { row: "f", atLeast: 0.6 } : undefined;
      for (const side of ["streams", "SDKs"] as const) {
        const times = [lastOf("bare", rounds.bare, 99), lastOf(side, rounds[side], 99)] as const;
        const name = `revoke → last of ${watchers}, p99: bare fan-out / ours to ${side}`;
        figures.push({ ...ratio(name, times, target), better: "higher" });
      }
      for (const [series, each] of Object.entries(rounds)) {
        figures.push(...figuresOf(`${series}, ${watchers}`, each));
        points.push({ series, x: watchers, y: median(lastOf(series, each, 50).samples) });
      }
    }
    const [x, y] = [
      { title: "watchers", log: true },
      { title: "p50, ms", log: true },
    ];
    return {
      figures,
      plots: [{ title: "From the call to the last watcher", x, y, points }],
      notes: [
        "bare: grpc-js writes a recorded message to streams that decode nothing. streams: a replica on Redis, and the same receivers. SDKs: a replica on Redis, and real SDKs with L = 60 s. The watchers of a side share one process, and no connection.",
        "Each watcher heard of each revocation once. Up to ten SDKs had the session cached, and no longer accepted it at that instant. CPU times are for one message to one watcher.",
        `Revocations in a round, by size: ${sizes.map((size) => size.revocations).join(", ")}. Of fewer than 100, p99 is the slowest.`,
      ],
    };
  },
};

/** Starts the watchers of a server, and returns the function that runs a round with them. */
async function openSide(
  bench: Bench,
  { address, child, session: recorded }: Omit<Replica, "port"> & { readonly session?: Seeded },
  kind: "stream" | "sdk",
): Promise<(size: Size, isWarmUp: boolean) => Promise<Round>> {
  const api = openApi(bench, address);
  const remote = await startRemote<Watchers>(bench, "watchers", { args: [address, kind] });
  return async ({ watchers, revocations }, isWarmUp) => {
    const length = isWarmUp ? Math.min(3 * revocations, 10_000 / watchers) : revocations;
    const sessions = recorded
      ? Array.from({ length }, () => recorded)
      : await seedSessions(address, length);
    await remote.call("growTo", watchers);
    await remote.call("hold", sessions);
    return await measure({ server: child.pid, watchers: remote.child.pid }, async () => {
      const first = [];
      const last = [];
      for (const session of sessions) {
        await remote.call("expect", [session]);
        const [[heard], calledMs] = await Promise.all([remote.call("arrivals"), call(session)]);
        assert(heard);
        first.push(heard.firstMs - calledMs);
        last.push(heard.lastMs - calledMs);
      }
      return { count: length * watchers, first, last };
    });
  };

  async function call(session: Seeded): Promise<number> {
    await sleep(PAUSE_MS);
    const calledMs = sharedMs();
    await revoke(api, session);
    return calledMs;
  }
}

function lastOf(side: string, rounds: readonly Round[], percent: number): Figure {
  return latency(
    `${side}: last`,
    rounds.map(({ last }) => last),
    percent,
  );
}

function figuresOf(side: string, rounds: readonly Round[]): Figure[] {
  return [
    latency(
      `${side}: first`,
      rounds.map(({ first }) => first),
      50,
    ),
    lastOf(side, rounds, 50),
    lastOf(side, rounds, 99),
    cpuOf(side, rounds, "server"),
    cpuOf(side, rounds, "watchers"),
  ];
}
