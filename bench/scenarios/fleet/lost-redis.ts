import assert from "node:assert/strict";
import { randomInt } from "node:crypto";
import { setTimeout as sleep } from "node:timers/promises";

import type { SessionClient } from "@coatcheck/client";

import type { TcpProxy } from "../../../test/kit/network/tcp-proxy.js";
import { eventually } from "../../../test/kit/time/eventually.js";
import { accepts, openSdk } from "../../load/sdk.js";
import type { Bench, Figure, Scenario } from "../../runner/scenario.js";
import { newSubjects, type SeededSession, seedSessions } from "../../runner/seed.js";
import { type BenchRedis, deploymentOf, startAuthority, startRedis } from "../../runner/servers.js";
import { cost } from "../../runner/statistics.js";

const SDKS = 4;
const CALL_INTERVAL_MS = 200;
const GRACE_MS = 2_000;

const CASES = [
  { name: "two addresses, Redis refuses", isBalanced: false, fault: "cut" },
  { name: "two addresses, Redis is silent", isBalanced: false, fault: "blackhole" },
  { name: "one address, Redis refuses", isBalanced: true, fault: "cut" },
  { name: "one address, Redis is silent", isBalanced: true, fault: "blackhole" },
] as const;

interface Instance {
  readonly toRedis: TcpProxy;
  readonly fromSdks: TcpProxy;
}

interface FaultContext {
  readonly failing: Instance;
  readonly healthy: Instance;
  readonly sessions: readonly SeededSession[];
  /** The time for which the fault is observed, in ms. */
  readonly durationMs: number;
}

export const scenario: Scenario = {
  title: "An instance loses Redis",
  question: "If one of two authority instances loses Redis, how soon do all calls succeed again?",
  async run(bench) {
    const redis = await startRedis(bench);
    const [failing, healthy] = [
      await startInstance(bench, redis),
      await startInstance(bench, redis),
    ];
    const sessions = await seedSessions(healthy.fromSdks.address, 64);
    const context = { failing, healthy, sessions, durationMs: bench.quick ? 2_500 : 12_000 };
    const balancer = await deploymentOf(bench).startProxy({
      port: () => (randomInt(2) === 0 ? failing : healthy).fromSdks.port,
    });
    const bothAddresses = `ipv4:${failing.fromSdks.address},${healthy.fromSdks.address}`;
    const figures: Figure[] = [];
    for (const { name, isBalanced, fault } of CASES) {
      bench.progress(name);
      const { failedAtMs, leftAtMs } = await observe(
        context,
        isBalanced ? balancer.address : bothAddresses,
        () => {
          failing.toRedis[fault]();
        },
      );
      const lateFailures = failedAtMs.filter((atMs) => atMs > GRACE_MS).length;
      figures.push(
        {
          ...cost(`Calls that fail after 2 s, ${name}`, "", [lateFailures]),
          target: { atMost: 0 },
        },
        cost(`last failure, ${name}`, "ms", [Math.max(0, ...failedAtMs)]),
        cost(`until all connections have left, ${name}`, "ms", [leftAtMs]),
      );
    }
    bench.progress("both instances");
    const { newConnections } = await observe(context, balancer.address, () => {
      for (const { toRedis } of [failing, healthy]) toRedis.cut();
    });
    figures.push({
      ...cost("New connections per client if both instances lose Redis", "", [
        newConnections / SDKS,
      ]),
      target: { atMost: 10 },
    });
    return {
      figures,
      notes: [
        `${SDKS} SDK clients with the default deadline and no cache each make a validation, a create and a revocation every ${CALL_INTERVAL_MS} ms. Half of them validate over the stream and half with unary calls. Failed Sync requests and watch streams count as failed calls. The single address is a TCP load balancer that picks an instance at random and has no health checks. Each fault lasts ${context.durationMs / 1000} s.`,
      ],
    };
  },
};

async function startInstance(bench: Bench, redis: BenchRedis): Promise<Instance> {
  const deployment = deploymentOf(bench);
  const toRedis = await deployment.startProxy(redis);
  const url = toRedis.redisUrl;
  const { port } = await startAuthority(bench, { url }, { limits: { store_wait_max: undefined } });
  return { toRedis, fromSdks: await deployment.startProxy({ port }) };
}

/** Injects a fault under load, and returns the times of the failures, in ms since it began. */
async function observe(context: FaultContext, target: string, inject: () => void) {
  const { failing, healthy, sessions, durationMs } = context;
  const sdks = await Promise.all(
    Array.from({ length: SDKS }, async (_, index) => {
      const options = { deadlineMs: 1_000, cacheEntriesMax: 0, batching: index % 2 === 0 };
      return await openSdk(target, options);
    }),
  );
  function acceptedConnections(): number {
    return failing.fromSdks.acceptedCount + healthy.fromSdks.acceptedCount;
  }
  const failedAtMs: number[] = [];
  const calls: Promise<unknown>[] = [];
  try {
    await eventually(() => sdks.every((sdk) => sdk.status().isStreaming));
    await Promise.allSettled(sdks.flatMap((sdk) => makeCalls(sdk, sessions)));
    const [acceptedBefore, startMs] = [acceptedConnections(), performance.now()];
    function sinceMs(): number {
      return performance.now() - startMs;
    }
    let leftAtMs = durationMs;
    let backgroundFailures = countBackgroundFailures(sdks);
    inject();
    while (sinceMs() < durationMs) {
      for (const call of sdks.flatMap((sdk) => makeCalls(sdk, sessions))) {
        calls.push(call.catch(() => failedAtMs.push(sinceMs())));
      }
      await sleep(CALL_INTERVAL_MS);
      const count = countBackgroundFailures(sdks);
      for (; backgroundFailures < count; backgroundFailures += 1) failedAtMs.push(sinceMs());
      if (failing.fromSdks.connectionCount === 0) leftAtMs = Math.min(leftAtMs, sinceMs());
    }
    await Promise.all(calls);
    return { failedAtMs, leftAtMs, newConnections: acceptedConnections() - acceptedBefore };
  } finally {
    await Promise.all(sdks.map((sdk) => sdk.close()));
    for (const { toRedis } of [failing, healthy]) toRedis.heal();
    for (const { fromSdks } of [failing, healthy]) await (await openSdk(fromSdks.address)).close();
  }
}

function makeCalls(sdk: SessionClient, sessions: readonly SeededSession[]): Promise<unknown>[] {
  const session = sessions[randomInt(sessions.length)];
  assert(session);
  const [subject = "", absent = ""] = newSubjects(2);
  return [
    sdk.validate(session.token).then((result) => {
      assert(accepts(result, session));
    }),
    sdk.create({ subject }),
    sdk.revokeSubject(absent),
  ];
}

function countBackgroundFailures(sdks: readonly SessionClient[]): number {
  const counters = sdks.map((sdk) => sdk.status().counters);
  return counters.reduce((sum, each) => sum + each.syncFailures + each.streamsEnded, 0);
}
