import assert from "node:assert/strict";
import { readdirSync, statSync } from "node:fs";
import { join } from "node:path";

import type { Token } from "@coatcheck/client";

import { Deployment } from "../../../test/kit/deployment/deployment.ts";
import { eventually } from "../../../test/kit/time/eventually.ts";
import { runConcurrently, timeEach } from "../../runner/concurrency.ts";
import { interleave, measure, rateOf } from "../../runner/rounds.ts";
import type { Bench, Findings } from "../../runner/scenario.ts";
import { cost, median, ratio } from "../../runner/statistics.ts";

const ROUNDS = 5;
const CONCURRENCY = 50;
const FULL_ROUND = { warmUp: 2_000, serial: 500, concurrent: 5_000 };
const SHORT_ROUND = { warmUp: 10, serial: 10, concurrent: 100 };

/** Compares revocations through the SDK with and without a journal. */
export async function measureRevocations(bench: Bench): Promise<Findings> {
  const calls = bench.quick ? SHORT_ROUND : FULL_ROUND;
  // Each round starts and warms up its own instance, so the warm-up round can be short.
  const rounds = await interleave(bench, ROUNDS, {
    without: ({ isWarmUp }) => runRound(isWarmUp ? SHORT_ROUND : calls, { hasJournal: false }),
    with: ({ isWarmUp }) => runRound(isWarmUp ? SHORT_ROUND : calls, { hasJournal: true }),
  });
  function samples(side: keyof typeof rounds, field: "latencyMs" | "bytesPerEvent"): number[] {
    return rounds[side].map((round) => round[field]);
  }
  const latencies = [
    cost("latency: with", "ms", samples("with", "latencyMs")),
    cost("latency: without", "ms", samples("without", "latencyMs")),
  ] as const;
  const rates = [
    rateOf("throughput: with", rounds.with),
    rateOf("throughput: without", rounds.without),
  ] as const;
  return {
    figures: [
      ...latencies,
      ratio("latency: ratio", latencies),
      ...rates,
      ratio("throughput: ratio", rates),
      cost("size: with", "B", samples("with", "bytesPerEvent")),
    ],
    notes: [
      `In each of ${ROUNDS} alternating rounds, the SDK revokes ${calls.serial} sessions one at a time, and then ${calls.concurrent.toLocaleString("en-US")} sessions, ${CONCURRENCY} at a time. The latency that the journal adds depends on how fast the disk flushes.`,
    ],
  };
}

async function runRound(calls: typeof FULL_ROUND, { hasJournal }: { hasJournal: boolean }) {
  await using deployment = new Deployment();
  const folder = deployment.folder();
  const { url: redisUrl } = await deployment.startRedis();
  const env = { COATCHECK_JOURNAL_DIR: hasJournal ? folder : undefined };
  const instance = await deployment.startAuthorityProcess({ redisUrl, namespace: "cc:", env });
  const client = deployment.sdk(instance, { deadlineMs: 30_000 });
  await eventually(() => client.create({ subject: "probe" }));

  const total = calls.warmUp + calls.serial + calls.concurrent;
  const tokens: Token[] = [];
  await runConcurrently({ count: total, width: CONCURRENCY }, async (index) => {
    tokens.push((await client.create({ subject: `user-${index}` })).token);
  });
  async function revokeNext(): Promise<void> {
    await client.revoke({ token: tokens.shift() ?? assert.fail("No session is left") });
  }
  await runConcurrently({ count: calls.warmUp, width: CONCURRENCY }, revokeNext);
  const latencyMs = median(await timeEach(calls.serial, revokeNext));
  const throughput = await measure({}, async () => {
    await runConcurrently({ count: calls.concurrent, width: CONCURRENCY }, revokeNext);
    return { count: calls.concurrent };
  });
  const bytes = readdirSync(folder).reduce(
    (sum, name) => sum + statSync(join(folder, name)).size,
    0,
  );
  return { ...throughput, latencyMs, bytesPerEvent: bytes / total };
}
