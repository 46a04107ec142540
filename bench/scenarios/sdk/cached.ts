import { startAuthority, startRedis } from "../../core/deployment.js";
import { interleave, measure, rates, throughputFigures } from "../../core/rounds.js";
import type { Figure, Scenario, Target } from "../../core/scenario.js";
import { ratio } from "../../core/statistics.js";
import { needRivals } from "../../fleet/apps.js";
import type { LookUps } from "../../fleet/processes/look-ups.js";
import { startRemote } from "../../fleet/remote.js";
import { LONGEST_BOUND } from "../../fleet/sdk.js";

type Way = Parameters<LookUps["run"]>[0];

export const scenario: Scenario = {
  question: "What does an answer from the SDK's memory cost, beside what services do today?",
  async run(bench) {
    needRivals();
    const [sessions, ms] = bench.quick ? [100, 50] : [1_000, 400];
    const redis = await startRedis(bench);
    const { address } = await startAuthority(bench, redis, { env: LONGEST_BOUND });
    const args = [address, redis.url, String(sessions)];
    const service = await startRemote<LookUps>(bench, "look-ups", { args });
    function side(way: Way, others = {}) {
      const processes = { service: service.child.pid, ...others };
      return () => measure(processes, () => service.call("run", way, ms));
    }
    const rounds = await interleave(bench, 9, {
      validate: side("validate"),
      "SHA-256 + Map.get": side("SHA-256 + Map.get"),
      peek: side("peek"),
      "createHash + Map.get": side("createHash + Map.get"),
      "jose EdDSA": side("jose EdDSA"),
      "node-redis cache": side("node-redis cache"),
      "ioredis GET + PEXPIRE": side("ioredis GET + PEXPIRE", { Redis: redis.pid }),
    });
    function compare(ours: Way, other: Way, target: Target): Figure {
      return ratio(`cached ${ours} / ${other}`, rates(rounds, ours, other), target);
    }
    return {
      figures: [
        compare("validate", "SHA-256 + Map.get", { row: "d", atLeast: 0.65 }),
        compare("peek", "SHA-256 + Map.get", { row: "d", atLeast: 0.85 }),
        compare("peek", "jose EdDSA", { row: "e", atLeast: 60 }),
        compare("peek", "createHash + Map.get", {}),
        compare("peek", "node-redis cache", {}),
        compare("validate", "ioredis GET + PEXPIRE", {}),
        ...throughputFigures(rounds),
      ],
      notes: [
        `One process looks up ${sessions} sessions in turn. Each answer was of the right subject, and neither cache missed.`,
        "SHA-256 is crypto.hash, the fastest way that Node has; createHash is the usual one.",
        "The others hold what the session was created with, as JSON, and parse it. jose and ioredis, with auto-pipelining, have 300 look-ups in flight.",
      ],
    };
  },
};
