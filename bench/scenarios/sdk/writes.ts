import { startInstance } from "../../load/instance.ts";
import type { Writer } from "../../load/processes/writer.ts";
import { startRemote } from "../../load/remote.ts";
import { startEcho } from "../../load/start-echo.ts";
import { pinToCores } from "../../runner/cores.ts";
import { formatNumber } from "../../runner/report/format.ts";
import { interleave, measure, type Throughput, throughputFigures } from "../../runner/rounds.ts";
import type { Bench, Figure, Scenario } from "../../runner/scenario.ts";
import { APPEND_ONLY, profileFlags, startRedis } from "../../runner/servers.ts";
import { cost, ratio } from "../../runner/statistics.ts";

const CONCURRENCY = 64;
const WRITES = ["create", "update", "revoke"] as const;
const CALLS = [...WRITES, "echo"] as const;
type Round = Record<(typeof CALLS)[number], Throughput>;

export const scenario: Scenario = {
  title: "Writes through the SDK",
  question: "How much CPU time do the SDK, the authority and Redis spend on a write?",
  async run(bench) {
    const count = bench.quick ? 512 : 5_120;
    const writer = await startWriter(bench, count);
    const { rounds } = await interleave(bench, 7, { rounds: writer.round });
    const sides: Record<string, Throughput[]> = { echo: rounds.map(({ echo }) => echo) };
    for (const write of WRITES) sides[write] = rounds.map((round) => round[write]);
    function inEchoes(side: string): Figure {
      return ratio(`CPU per ${side}, in unary echoes`, [totalCpu(side), totalCpu("echo")]);
    }
    function totalCpu(side: string): Figure {
      const times = (sides[side] ?? []).map(({ cpuUs }) => Object.values(cpuUs));
      const totals = times.map((each) => each.reduce((sum, us) => sum + us));
      return cost(side, "µs", totals);
    }
    return {
      figures: [
        ...WRITES.map((write) => ({ ...inEchoes(write), target: { atMost: 1.5 } })),
        inEchoes("echo"),
        ...throughputFigures(sides),
      ],
      notes: [
        `In each round, one client creates ${formatNumber(count)} sessions of new subjects, changes one attribute of each with \`invalidateCaches\`, and revokes each. Redis has an append-only file, and the audit trail and statistics are on. The times are those of the whole processes, so they include the delivery of events to the writing client.`,
        `The echo is a grpc-js client and server that exchange the recorded bytes of a validation without encoding or decoding them. ${writer.pinning} Redis may run on any core.`,
      ],
    };
  },
};

/** Starts the authority and the service. A round makes each kind of call in turn. */
async function startWriter(bench: Bench, count: number) {
  const redis = await startRedis(bench, APPEND_ONLY);
  const instance = await startInstance(bench, { name: "server", redis });
  const echo = await startEcho(bench, instance);
  const service = await startRemote<Writer>(bench, "writer", {
    args: [instance.address, echo.address, String(count), String(CONCURRENCY)],
    nodeArgs: profileFlags(bench, "service"),
  });
  bench.defer(() => service.child.kill("SIGTERM"));
  const client = { service: service.child.pid };
  const pinning = pinToCores(
    { "the servers": [instance.child.pid, echo.pid] },
    { "the client": client.service },
  );
  async function round(): Promise<Round> {
    const results = {} as Round;
    for (const call of CALLS) {
      const servers = call === "echo" ? { server: echo.pid } : instance.processes;
      results[call] = await measure({ ...client, ...servers }, () => service.call(call));
    }
    return results;
  }
  return { round, pinning };
}
