import { startAuthority, startRedis } from "../../core/deployment.js";
import { interleave, measure, throughputFigures } from "../../core/rounds.js";
import type { Scenario } from "../../core/scenario.js";
import { seedSessions } from "../../core/seed.js";

export const scenario: Scenario = {
  question: "What does a creation cost?",
  async run(bench) {
    const redis = await startRedis(bench);
    const { address, child } = await startAuthority(bench, redis);
    const rounds = await interleave(bench, 5, {
      create: async () =>
        await measure({ server: child.pid, Redis: redis.pid }, async () => ({
          count: (await seedSessions(address, bench.quick ? 50 : 2_000)).length,
        })),
    });
    return { figures: throughputFigures(rounds) };
  },
};
