import assert from "node:assert/strict";

import { PAST_EVENTS_MAX } from "#server/revocations/log/watch-options.ts";
import { PARTITION_COUNT } from "#server/session/partition.ts";
import type { SessionClient } from "@coatcheck/client";

import { createTestClient } from "../../../test/kit/clients/sdk.ts";
import type { AuthorityProcess } from "../../../test/kit/deployment/deployment.ts";
import { keysSection } from "../../../test/kit/deployment/encryption-keys.ts";
import { eventually } from "../../../test/kit/time/eventually.ts";
import { openSdk } from "../../load/sdk.ts";
import { runConcurrently } from "../../runner/concurrency.ts";
import { startCpuCount } from "../../runner/cpu.ts";
import { interleave } from "../../runner/rounds.ts";
import type { Bench, Figure, Scenario } from "../../runner/scenario.ts";
import { seedSessions, TENANT } from "../../runner/seed.ts";
import { type BenchRedis, deploymentOf, startAuthority, startRedis } from "../../runner/servers.ts";
import { cost, median } from "../../runner/statistics.ts";

const UNITS = {
  "time until ready": "ms",
  "time until all have looked back": "ms",
  "CPU per client": "ms",
  "CPU of the instance": "ms",
  "CPU of Redis": "ms",
  "Redis commands": "",
  "bytes from Redis": "B",
  "bytes per client": "B",
} as const;
type Start = Record<keyof typeof UNITS, number>;

/** With the default bound, the Syncs of 100 clients in one process would time out. */
const BOUND_ENV = { COATCHECK_MAX_STALENESS: "20000" };
const RATE_LIMITS = { creates_per_caller_max: 100_000_000, creates_per_tenant_max: 100_000_000 };

/** The average number of revocations in a partition's log, by part. */
const PARTS: Readonly<Record<string, number>> = { empty: 0, full: 1_200 };

export const scenario: Scenario = {
  title: "The look-back of new clients",
  question: "What does it cost that a starting client reads the revocations before its start?",
  parts: Object.keys(PARTS),
  options: {
    clients: { type: "string", default: "1,100", description: "the numbers that start together" },
    rounds: { type: "string", default: "3", description: "the starts of each configuration" },
  },
  tables: [
    {
      heading: "With 1,200 events in each partition",
      rows: {
        "warm instance, fleet of 1, baseline": "1 client, without a look-back",
        "warm instance, fleet of 1, look-back": "1 client",
        "warm instance, fleet of 100, baseline": "100 clients, without a look-back",
        "warm instance, fleet of 100, look-back": "100 clients",
        "new instance, fleet of 100, baseline":
          "100 clients and a new instance, without a look-back",
        "new instance, fleet of 100, look-back": "100 clients and a new instance",
      },
      columns: {
        "Until ready": "full log, *: time until ready",
        "Until all have looked back": "full log, *: time until all have looked back",
        "CPU per client": "full log, *: CPU per client",
        "CPU of the instance": "full log, *: CPU of the instance",
        "CPU of Redis": "full log, *: CPU of Redis",
        "Bytes per client": "full log, *: bytes per client",
      },
    },
  ],
  async run(bench) {
    const figures: Figure[] = [];
    for (const [name, events] of Object.entries(PARTS)) {
      if (!bench.parts.includes(name)) continue;
      figures.push(
        ...(await measurePart(bench, name, bench.quick ? Math.min(events, 70) : events)),
      );
    }
    return {
      figures,
      notes: [
        "The baseline is an instance without signed sessions, whose clients stay at the head. All clients share one process, so with many of them the times are those of that process, and L is 20 s so that its Syncs do not time out. The time until ready is the median of the clients. All other figures run until every client has the log's last 1,000 revocations of each partition, and include the instance's routine reads in that time.",
      ],
    };
  },
};

async function measurePart(bench: Bench, name: string, events: number): Promise<Figure[]> {
  const redis = await startRedis(bench);
  const keys = keysSection(deploymentOf(bench), { ids: ["one"], write: "one" });
  async function startInstance(isSigning: boolean): Promise<AuthorityProcess> {
    const config = { delegation: { ...keys, signed_sessions: isSigning } };
    return await startAuthority(bench, redis, { config, env: BOUND_ENV, limits: RATE_LIMITS });
  }
  // A running instance keeps the log's generation for those that start later.
  const seeder = await startInstance(false);
  await seedRevocations(seeder, events);
  const signer = await startInstance(true);
  const pastEvents = PARTITION_COUNT * Math.min(events, PAST_EVENTS_MAX);

  async function startOnce(isSigning: boolean, { clients, age }: Fleet): Promise<Start> {
    const running = isSigning ? signer : seeder;
    const instance = age === "new" ? await startInstance(isSigning) : running;
    const tombstones = isSigning ? pastEvents : 0;
    const start = await measureStart(bench, { instance, redis, clients, tombstones });
    if (age === "new") await instance.child.kill();
    return start;
  }

  const figures: Figure[] = [];
  for (const fleet of fleetsOf(bench)) {
    const sides = await interleave(bench, Number(bench.options["rounds"]), {
      baseline: () => startOnce(false, fleet),
      "look-back": () => startOnce(true, fleet),
    });
    const row = `${name} log, ${fleet.age} instance, fleet of ${fleet.clients}`;
    for (const measure of Object.keys(UNITS) as (keyof Start)[]) {
      for (const [side, starts] of Object.entries(sides)) {
        const samples = starts.map((start) => start[measure]);
        figures.push(cost(`${row}, ${side}: ${measure}`, UNITS[measure], samples));
      }
    }
  }
  for (const instance of [seeder, signer]) await instance.child.kill();
  return figures;
}

/** The clients that start together, and whether their instance has just started too. */
interface Fleet {
  readonly clients: number;
  readonly age: "warm" | "new";
}

function fleetsOf({ quick, options }: Bench): readonly Fleet[] {
  const sizes = quick ? [2] : String(options["clients"]).split(",").map(Number);
  return (["warm", "new"] as const).flatMap((age) => sizes.map((clients) => ({ clients, age })));
}

async function seedRevocations({ address }: AuthorityProcess, perPartition: number): Promise<void> {
  const sessions = await seedSessions(address, perPartition * PARTITION_COUNT);
  await using sdk = await openSdk(address);
  await runConcurrently({ count: sessions.length, width: 32 }, (index) =>
    sdk.revoke({ token: sessions[index]?.token ?? "" }),
  );
}

interface StartOptions {
  readonly instance: AuthorityProcess;
  readonly redis: BenchRedis;
  readonly clients: number;
  /** The number of revocations that each client knows in the end. */
  readonly tombstones: number;
}

async function measureStart(
  bench: Bench,
  { instance, redis, clients, tombstones }: StartOptions,
): Promise<Start> {
  const proxy = await deploymentOf(bench).startProxy(instance);
  const before = await redisTotals(redis);
  const cpuSince = startCpuCount({
    clients: process.pid,
    instance: instance.child.pid,
    redis: redis.pid,
  });
  const startMs = performance.now();
  const sdks = Array.from({ length: clients }, () =>
    createTestClient(proxy.address, { tenantId: TENANT }),
  );
  const readyMs = await Promise.all(
    sdks.map(async (sdk) => {
      await sdk.ready();
      return performance.now() - startMs;
    }),
  );
  await eventually(() => sdks.every((sdk) => sdk.status().tombstones === tombstones), {
    timeoutMs: 300_000,
  });
  const doneMs = performance.now() - startMs;
  const cpuUs = cpuSince();
  const after = await redisTotals(redis);
  const bytes = Object.values(proxy.bytes).reduce((sum, count) => sum + count, 0);
  assert(sdks.every(isUndisturbed), "A client has reported a reset");
  await Promise.all(sdks.map((sdk) => sdk.close()));
  return {
    "time until ready": median(readyMs),
    "time until all have looked back": doneMs,
    "CPU per client": (cpuUs["clients"] ?? NaN) / 1_000 / clients,
    "CPU of the instance": (cpuUs["instance"] ?? NaN) / 1_000,
    "CPU of Redis": (cpuUs["redis"] ?? NaN) / 1_000,
    "Redis commands": after.commands - before.commands,
    "bytes from Redis": after.bytes - before.bytes,
    "bytes per client": bytes / clients,
  };
}

function isUndisturbed(sdk: SessionClient): boolean {
  return Object.keys(sdk.status().counters.resets).every((cause) => cause === "first");
}

async function redisTotals({ admin }: BenchRedis): Promise<{ commands: number; bytes: number }> {
  const stats = await admin.info("stats");
  function read(field: string): number {
    return Number(new RegExp(`^${field}:(\\d+)`, "m").exec(stats)?.[1]);
  }
  return { commands: read("total_commands_processed"), bytes: read("total_net_output_bytes") };
}
