import { randomUUID } from "node:crypto";

import type { SessionApi } from "../../../test/kit/clients/session-api.ts";
import { attributesOf, startWithKey } from "../../load/store.ts";
import type { Figure, Scenario } from "../../runner/scenario.ts";
import { startRedis } from "../../runner/servers.ts";
import { cost, median, ratio } from "../../runner/statistics.ts";

const BATCH_SIZE = 32;
const CALLS = ["Create", "Validate", `Validate a batch of ${BATCH_SIZE}`, "Update"];
const ATTRIBUTE_BYTES = [200, 8_192];

export const scenario: Scenario = {
  title: "Encryption at rest",
  question: "How much latency does encryption add to a call?",
  tables: ATTRIBUTE_BYTES.map((bytes) => ({
    heading: `Call, with ${bytes} B of attributes`,
    rows: Object.fromEntries(CALLS.map((call) => [`${call}, ${bytes} B`, call])),
    columns: { Plain: "*: plain", Encrypted: "*: encrypted", Ratio: "*: ratio" },
  })),
  async run(bench) {
    const [warmUp, sessions] = bench.quick ? [0, 5] : [100, 300];
    const redis = await startRedis(bench);
    const plain = await startWithKey(bench, redis, undefined);
    const encrypted = await startWithKey(bench, redis, "a");
    const figures: Figure[] = [];
    for (const bytes of ATTRIBUTE_BYTES) {
      bench.progress(`${bytes} B`);
      const rounds: Record<"plain" | "encrypted", number[]>[] = [];
      while (rounds.length < warmUp + sessions) {
        rounds.push({
          plain: await timeCalls(plain, bytes),
          encrypted: await timeCalls(encrypted, bytes),
        });
      }
      for (const [index, call] of CALLS.entries()) {
        function latency(side: "plain" | "encrypted"): Figure {
          const times = rounds.slice(warmUp).map((round) => round[side][index] ?? NaN);
          return cost(`${call}, ${bytes} B: ${side}`, "ms", [median(times)]);
        }
        const sides = [latency("encrypted"), latency("plain")] as const;
        figures.push(...sides, ratio(`${call}, ${bytes} B: ratio`, sides));
      }
    }
    return {
      figures,
      notes: [
        `Two authority instances, one with an encryption key, run in the caller's process and share a Redis. They are called in turn, so other work on the machine affects both alike. Each latency is the median of ${sessions} sequential calls.`,
      ],
    };
  },
};

/** Makes each of `CALLS` for a new session, and returns their latencies in ms. */
async function timeCalls(api: SessionApi, bytes: number): Promise<number[]> {
  const times: number[] = [];
  async function timed<Response>(call: () => Promise<Response>): Promise<Response> {
    const startMs = performance.now();
    const response = await call();
    times.push(performance.now() - startMs);
    return response;
  }
  const { token, session } = await timed(() =>
    api.create({ subject: randomUUID(), attributes: attributesOf(bytes) }),
  );
  await timed(() => api.validate(token));
  await timed(() => api.batch(Array.from({ length: BATCH_SIZE }, () => ({ token }))));
  await timed(() =>
    api.update({ sessionId: session?.sessionId ?? "", set: attributesOf(bytes, "y") }),
  );
  return times;
}
