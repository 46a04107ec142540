// Fan-out, like lease renewal, is mostly socket work in Node, grpc-js and the kernel.

import assert from "node:assert/strict";
import { setTimeout as sleep } from "node:timers/promises";

import type { AuthorityProcess } from "../../../test/kit/deployment/deployment.ts";
import { sharedMs } from "../../../test/kit/services/service-fleet.ts";
import type { Watchers } from "../../load/processes/watchers.ts";
import { startRemote } from "../../load/remote.ts";
import { MAX_STALENESS_ENV } from "../../load/sdk.ts";
import { startBareServer } from "../../load/start-bare.ts";
import { revoke } from "../../load/streams.ts";
import { formatNumber } from "../../runner/report/format.ts";
import { cpuOf, interleave, measure, type Throughput } from "../../runner/rounds.ts";
import type { Bench, Figure, Scenario } from "../../runner/scenario.ts";
import { type SeededSession, seedSessions } from "../../runner/seed.ts";
import { startAuthority, startRedis } from "../../runner/servers.ts";
import { latency, median, ratio } from "../../runner/statistics.ts";

interface Size {
  readonly watchers: number;
  /** The number of revocations in each round. */
  readonly revocations: number;
}

/** An SDK can hold five files: two sockets, and `/dev/urandom` per channel. */
const SIZES: readonly Size[] = [
  { watchers: 1, revocations: 100 },
  { watchers: 100, revocations: 100 },
  { watchers: 1_000, revocations: 100 },
  { watchers: 3_000, revocations: 10 },
];
const QUICK_SIZES: readonly Size[] = [{ watchers: 20, revocations: 10 }];
const LEGENDS = {
  bare: "Baseline: plain grpc-js",
  streams: "Coatcheck to raw streams",
  SDKs: "Coatcheck to SDK clients",
};
/** The pause before each revocation, in ms, so that none is coalesced with the one before. */
const PAUSE_MS = 6;

/** The times in ms from each call until the first and the last watcher received the event. */
interface Round extends Throughput {
  readonly first: readonly number[];
  readonly last: readonly number[];
}

/** Each SDK has two connections of its own here. */
const OPTIONS = { env: MAX_STALENESS_ENV, limits: { connections_max: 20_000 } };

export const scenario: Scenario = {
  title: "Revocation fan-out",
  question:
    "How long after RevokeSession is called does the last of many clients receive the event?",
  tables: [
    {
      heading: "Clients",
      rows: {
        "1": "1",
        "100": "100",
        "1000": "1,000",
        "3000": "3,000",
      },
      columns: {
        "SDK clients, p50": "SDKs, *: last, p50",
        "SDK clients, p99": "SDKs, *: last, p99",
        "Baseline, p99": "bare, *: last, p99",
      },
    },
  ],
  async run(bench) {
    const figures: Figure[] = [];
    const streamAuthority = await startAuthority(bench, await startRedis(bench), OPTIONS);
    const sdkAuthority = await startAuthority(bench, await startRedis(bench), OPTIONS);
    const bare = await startWatchers(
      bench,
      await startBareServer(bench, streamAuthority),
      "stream",
    );
    const streams = await startWatchers(bench, streamAuthority, "stream");
    const sdks = await startWatchers(bench, sdkAuthority, "sdk");
    const sizes = bench.quick ? QUICK_SIZES : SIZES;
    const points = [];
    for (const size of sizes) {
      const { watchers } = size;
      bench.progress(`${watchers} watchers`);
      const target = watchers === 1_000 || bench.quick ? {} : undefined;
      const rounds = await interleave(bench, 3, {
        bare: ({ isWarmUp }) => bare(size, isWarmUp),
        streams: ({ isWarmUp }) => streams(size, isWarmUp),
        SDKs: ({ isWarmUp }) => sdks(size, isWarmUp),
      });
      for (const side of ["streams", "SDKs"] as const) {
        const times = [
          timeToLast("bare", rounds.bare, 99),
          timeToLast(side, rounds[side], 99),
        ] as const;
        const name = `Baseline's p99 divided by Coatcheck's, with ${formatNumber(watchers)} ${side === "SDKs" ? "SDK clients" : "raw streams"}`;
        figures.push({ ...ratio(name, times, target), better: "higher" });
      }
      for (const side of ["bare", "streams", "SDKs"] as const) {
        figures.push(...figuresOf(`${side}, ${watchers}`, rounds[side]));
        const y = median(timeToLast(side, rounds[side], 50).samples);
        points.push({ series: LEGENDS[side], x: watchers, y });
      }
    }
    const [x, y] = [
      { title: "Receivers", log: true },
      { title: "p50 (ms)", log: true },
    ];
    return {
      figures,
      plots: [
        {
          title: "Time from the RevokeSession call until the last receiver has the event",
          x,
          y,
          points,
        },
      ],
      notes: [
        "One authority instance sends each revocation either to SDK clients with L = 60 s, or to raw gRPC streams that decode nothing. The baseline is a plain grpc-js server that writes a recorded message to raw streams. All receiving clients run in one process, each with its own connection. The measured times include the time that this process needs to handle all their messages.",
        `Every receiver got each revocation exactly once. Up to ten clients had the session cached, and they stopped accepting it when the event arrived. For the client counts in the table, in order, one round consists of ${new Intl.ListFormat("en-GB").format(sizes.map((size) => String(size.revocations)))} revocations. If a round has fewer than 100 revocations, its p99 is the time of the slowest one.`,
      ],
    };
  },
};

/** Starts the watchers of a server. Returns a function that runs one round. */
async function startWatchers(
  bench: Bench,
  {
    address,
    api,
    child,
    session: recorded,
  }: Omit<AuthorityProcess, "port"> & { readonly session?: SeededSession },
  kind: "stream" | "sdk",
): Promise<(size: Size, isWarmUp: boolean) => Promise<Round>> {
  const remote = await startRemote<Watchers>(bench, "watchers", { args: [address, kind] });
  return round;

  async function round({ watchers, revocations }: Size, isWarmUp: boolean): Promise<Round> {
    const length = isWarmUp ? Math.min(3 * revocations, 10_000 / watchers) : revocations;
    const sessions = recorded
      ? Array.from({ length }, () => recorded)
      : await seedSessions(address, length);
    await remote.call("growTo", watchers);
    await remote.call("cacheSessions", sessions);
    return await measure({ server: child.pid, watchers: remote.child.pid }, async () => {
      const first = [];
      const last = [];
      for (const session of sessions) {
        await remote.call("expect", [session]);
        const [[arrival], calledMs] = await Promise.all([remote.call("arrivals"), call(session)]);
        assert(arrival);
        first.push(arrival.firstMs - calledMs);
        last.push(arrival.lastMs - calledMs);
      }
      return { count: length * watchers, first, last };
    });
  }

  async function call(session: SeededSession): Promise<number> {
    await sleep(PAUSE_MS);
    const calledMs = sharedMs();
    await revoke(api, session);
    return calledMs;
  }
}

function timeToLast(side: string, rounds: readonly Round[], percent: number): Figure {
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
    timeToLast(side, rounds, 50),
    timeToLast(side, rounds, 99),
    cpuOf(side, rounds, "server"),
    cpuOf(side, rounds, "watchers"),
  ];
}
