import { Deployment } from "../../../test/kit/deployment/deployment.ts";
import { createStore, KILL_METHOD, killRepeatedly, startDiskLoad } from "../../load/fsync-kills.ts";
import {
  createCommand,
  makeSession,
  revokeCommand,
  validateCommand,
} from "../../load/store-commands.ts";
import { runConcurrently } from "../../runner/concurrency.ts";
import { interleave, measure, rateOf } from "../../runner/rounds.ts";
import type { Scenario } from "../../runner/scenario.ts";
import { count, ratio } from "../../runner/statistics.ts";
import { failureCount, trialCount } from "../../runner/trials.ts";

const ROUNDS = 3;
const CONCURRENCY = 50;

export const scenario: Scenario = {
  title: "Redis fsync settings",
  question: "What does `appendfsync always` cost, and how many revocations does `everysec` lose?",
  options: {
    kills: {
      type: "string",
      implied: "20",
      description: "also kill Redis this many times per setting (20 without a number)",
    },
  },
  tables: [
    {
      heading: "Operations per second",
      rows: { create: "Create", validate: "Validate", revoke: "Revoke" },
      columns: { "`everysec`": "*: everysec", "`always`": "*: always", Ratio: "*: ratio" },
    },
    {
      heading: "Setting",
      rows: { everysec: "`everysec`", always: "`always`" },
      columns: {
        Kills: "*: kills",
        "Kills that lost a revocation": "*: kills with a loss",
        "Acknowledged revocations": "*: acknowledged",
        Lost: "*: lost",
        "Most lost in one kill": "*: largest loss",
      },
    },
  ],
  async run(bench) {
    const kills = trialCount(bench, "kills", bench.quick ? 2 : 20);
    const calls = bench.quick ? 100 : 2_000;
    const rounds = await interleave(bench, ROUNDS, {
      everysec: () => measureThroughput("everysec", calls),
      always: () => measureThroughput("always", calls),
    });
    const figures = (["create", "validate", "revoke"] as const).flatMap((operation) => {
      function rate(setting: keyof typeof rounds) {
        const results = rounds[setting].map((round) => round[operation]);
        return rateOf(`${operation}: ${setting}`, results);
      }
      const rates = [rate("always"), rate("everysec")] as const;
      return [...rates, ratio(`${operation}: ratio`, rates)];
    });

    const method = `Throughput is measured on the store layer, without gRPC, in ${ROUNDS} alternating rounds of ${calls.toLocaleString("en-US")} calls per operation, ${CONCURRENCY} at a time. It depends on how fast the disk flushes.`;
    if (bench.options["kills"] === undefined && !bench.quick) return { figures, notes: [method] };

    const violations: string[] = [];
    startDiskLoad(bench);
    for (const setting of ["everysec", "always"]) {
      const { acknowledged, losses } = await killRepeatedly(bench, setting, kills);
      const lost = losses.reduce((sum, loss) => sum + loss, 0);
      figures.push(
        count(`${setting}: kills`, kills, "higher"),
        failureCount(`${setting}: kills with a loss`, losses.length, kills),
        count(`${setting}: acknowledged`, acknowledged, "higher"),
        count(`${setting}: lost`, lost),
        count(`${setting}: largest loss`, Math.max(0, ...losses)),
      );
      if (setting === "always" && lost > 0) {
        violations.push("`appendfsync always` lost an acknowledged revocation");
      }
    }
    return { figures, violations, notes: [method, KILL_METHOD] };
  },
};

async function measureThroughput(appendfsync: string, calls: number) {
  await using deployment = new Deployment();
  const redis = await deployment.startRedis({ config: { appendonly: "yes", appendfsync } });
  const store = deployment.use(createStore(redis, "cc:"));
  await store.start();
  const sessions = Array.from({ length: calls }, (_, index) => makeSession(index));
  async function throughputOf(call: (session: (typeof sessions)[number]) => Promise<unknown>) {
    return await measure({}, async () => {
      await runConcurrently({ count: calls, width: CONCURRENCY }, (n) =>
        call(sessions[n] ?? makeSession(n)),
      );
      return { count: calls };
    });
  }
  return {
    create: await throughputOf((session) => store.sessions.create(createCommand(session))),
    validate: await throughputOf((session) => store.sessions.validate(validateCommand(session))),
    revoke: await throughputOf((session) => store.sessions.revoke(revokeCommand(session))),
  };
}
