import { startInstance } from "../../load/instance.ts";
import type { ColdSdk } from "../../load/processes/cold-sdk.ts";
import { startRemote } from "../../load/remote.ts";
import { MAX_STALENESS_ENV } from "../../load/sdk.ts";
import { startEcho } from "../../load/start-echo.ts";
import { timeEach } from "../../runner/concurrency.ts";
import { pinToCores } from "../../runner/cores.ts";
import { formatNumber } from "../../runner/report/format.ts";
import { interleave, measure, rates, throughputFigures } from "../../runner/rounds.ts";
import type { Bench, Figure, Scenario } from "../../runner/scenario.ts";
import { cost, latency, ratio } from "../../runner/statistics.ts";

const CONCURRENCY = 64;
const CLIENTS = 50;
const ROUNDS = 5;

export const scenario: Scenario = {
  title: "Cache misses",
  question: "How fast does the SDK fill an empty cache?",
  tables: [
    {
      heading: `${CONCURRENCY} concurrent requests`,
      rows: {
        "batching on": "Cache misses on the validation stream (the default)",
        "batching off": "Cache misses as unary calls (`batching: false`)",
        echo: "Baseline: bare unary grpc-js echo",
      },
      columns: {
        "Requests per second": "*",
      },
    },
    {
      heading: `${CLIENTS} clients with one request each`,
      rows: { "this build": "Cache miss" },
      columns: {
        "Client CPU per miss": "*: CPU of service",
      },
    },
    {
      heading: "One call at a time",
      rows: {
        miss: "`validate` that misses the cache",
        create: "`create`",
        "PING of Redis": "Redis `PING`, for comparison",
      },
      columns: {
        p50: "single *, p50",
        p99: "single *, p99",
      },
    },
  ],
  async run(bench) {
    const count = bench.quick ? 256 : 5_120;
    const instance = await startInstance(bench, { env: MAX_STALENESS_ENV });
    const echo = await startEcho(bench, instance);
    const args = [instance.address, String(count), echo.address];
    const service = await startRemote<ColdSdk>(bench, "cold-sdk", { args });
    const processes = { service: service.child.pid, ...instance.processes };
    const pinning = pinToCores(
      { "the server": [processes.server, echo.pid] },
      { "the clients": processes.service },
    );
    async function validate(options: { clients: number; batching: boolean }) {
      await service.call("replaceClients", options);
      return await measure(processes, () => service.call("validateInTurn", CONCURRENCY));
    }
    const rounds = await interleave(bench, ROUNDS, {
      "batching on": () => validate({ clients: 4, batching: true }),
      echo: () =>
        measure({ service: processes.service, server: echo.pid }, () =>
          service.call("echo", CONCURRENCY),
        ),
      "batching off": () => validate({ clients: 1, batching: false }),
    });
    const calls = bench.quick ? 10 : 300;
    const singleCallTimes = await interleave(bench, 3, {
      miss: () => service.call("timeMisses", calls),
      create: () => service.call("timeCreations", calls),
      "PING of Redis": () => timeEach(calls, () => instance.redis.admin.ping()),
    });
    const { memory } = await interleave(bench, 3, {
      memory: () => service.call("measureEntryBytes"),
    });
    return {
      figures: [
        ratio(
          "Rate of cache misses, relative to a bare unary echo",
          rates(rounds, "batching on", "echo"),
          { atLeast: 3 },
        ),
        ...(await measureLoneMisses(bench)),
        ...throughputFigures(rounds),
        ...Object.entries(singleCallTimes).flatMap(([name, times]) =>
          [50, 99].map((percent) => latency(`single ${name}`, times, percent)),
        ),
        cost(
          "heap of a cached entry",
          "B",
          memory.map(({ entry }) => entry),
        ),
        cost(
          "heap of the session in it",
          "B",
          memory.map(({ session }) => session),
        ),
      ],
      notes: [
        `A new client validates ${formatNumber(count)} sessions once each. Every result came from the authority and was valid for the right subject. The memory of a cached session includes its token digest, log revisions, index entries and one activity record that has not been reported yet.`,
        `The echo is a grpc-js client and server that exchange the recorded bytes of a validation without encoding or decoding them. All ${CLIENTS} clients run in one process. ${pinning} Redis may run on any core.`,
      ],
    };
  },
};

/** Measures a miss when no client has a second request to send along. */
async function measureLoneMisses(bench: Bench): Promise<Figure[]> {
  const [clients, perRound, warmUp] = bench.quick ? [3, 10, 0] : [CLIENTS, 100, 300];
  const instance = await startInstance(bench, { name: "lone-misses", env: MAX_STALENESS_ENV });
  const args = [instance.address, String(warmUp + ROUNDS * perRound)];
  const service = await startRemote<ColdSdk>(bench, "cold-sdk", { args });
  await service.call("replaceClients", { clients });
  const processes = { service: service.child.pid, ...instance.processes };
  pinToCores({ server: processes.server }, { service: processes.service });
  let validated = 0;
  async function round({ isWarmUp }: { isWarmUp: boolean }) {
    const range = { from: validated, count: isWarmUp ? warmUp : perRound };
    validated += range.count;
    return await measure(processes, () => service.call("validateTogether", range));
  }
  return throughputFigures(await interleave(bench, ROUNDS, { "this build": round }));
}
