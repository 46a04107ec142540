import { formatNumber } from "../../report/format.ts";
import { mediansOf, type Results } from "../../report/results.ts";
import { markdownTable } from "../../report/tables.ts";
import { percentile } from "../../statistics.ts";
import { type Constants, readConstants, SOURCES, SYMBOLS } from "./constants.ts";
import {
  BOUND_SECONDS,
  missesPerSession,
  redisBytes,
  REQUESTS_PER_SESSION,
  sizeDeployment,
} from "./formulas.ts";
import { type Costs, simulate, type Fleet } from "./simulate.ts";

/** The share of an instance's core that renewals may take, which leaves room for a recovery. */
const IDLE_CORES_MAX = 0.25;
/** An instance's memory and garbage collection pauses grow with its services, however fast it is. */
const SERVICES_MAX = 2_000;

type Row = readonly (string | number)[];

/** Makes the tables of the capacity model, by their names there. Throws if a figure is missing. */
export function capacityTables(results: Results): Readonly<Record<string, string>> {
  const c = readConstants(results);
  const fanOut = mediansOf(results, "fleet/fan-out");
  const costs: Costs = {
    singleWatcher: { p50: fanOut("SDKs, 1: last, p50"), p99: fanOut("SDKs, 1: last, p99") },
    message: c.message / 1000,
    receive: c.receive / 1000,
    sync: c.sync / 1000,
    pulls: c.pulls,
  };
  return {
    constants: constantsTable(results, c),
    memory: memoryTable(c),
    misses: missesTable(c),
    instances: instancesTable(c),
    fleets: fleetsTable(results, c),
    delay: delayTable(costs),
    check: checkTable(costs, fanOut),
  };
}

/** Makes the short table of typical deployments. Their fleets are too small for the idle rule to apply. */
export function sizesTable(results: Results): string {
  const c = readConstants(results);
  const deployments = [
    { sessions: 1e4, services: 100 },
    { sessions: 1e5, services: 100 },
    { sessions: 1e6, services: 500 },
    { sessions: 1e7, services: 500 },
  ];
  const rows = deployments.map(({ sessions, services }) => {
    const { instances, redisCores } = sizeDeployment(c, {
      sessions,
      services,
      processes: services,
    });
    return [sessions, services, instances, redisBytes(c, sessions).maxmemory / 1e6, redisCores];
  });
  return table(
    ["Live sessions", "Services", "Authority instances", "Redis `maxmemory` (MB)", "Redis cores"],
    rows,
  );
}

function constantsTable(results: Results, c: Constants): string {
  const runs = SOURCES.flatMap((name) => results[name] ?? []).map(
    ({ date, machine }) => `${date.slice(0, 10)}, on ${machine}`,
  );
  const rows = Object.entries(SYMBOLS).map(([symbol, [unit, meaning]]) => {
    return [`\`${symbol}\``, `${formatNumber(c[symbol as keyof Constants])} ${unit}`, meaning];
  });
  return `Measured on ${[...new Set(runs)].join("; ")}.\n\n${table(["Symbol", "Value", "Meaning"], rows)}`;
}

function memoryTable(c: Constants): string {
  const rows = [1e4, 1e5, 1e6, 1e7].map((sessions) => {
    const { live, temporary, maxmemory } = redisBytes(c, sessions);
    return [sessions, ...[live, temporary, maxmemory].map((bytes) => bytes / 1e6)];
  });
  return table(
    ["Live sessions", "`live` (MB)", "`temporary` (MB)", "Smallest `maxmemory` (MB)"],
    rows,
  );
}

function missesTable(c: Constants): string {
  const rows = [1, 3, 10, 30, 100].map((processes) => {
    const misses = missesPerSession(processes);
    const hits = 100 * (1 - misses / REQUESTS_PER_SESSION);
    const { cores } = sizeDeployment(c, { sessions: 1e6, services: 100, processes });
    return [processes, misses, hits, missesPerSession(processes, 3), cores];
  });
  const head = [
    "`processes`",
    "Misses per session",
    "Cache hits (%)",
    "Misses with three changes",
    "Authority cores for 1,000,000 sessions and 100 services",
  ];
  return table(head, rows);
}

function instancesTable(c: Constants): string {
  const rows = [1e4, 1e6, 1e7].flatMap((sessions) =>
    [100, 5_000, 100_000].map((services) => {
      const { calls, syncs, cores, instances, redisCores } = sizeDeployment(c, {
        sessions,
        services,
        processes: services,
      });
      return [sessions, services, calls, syncs, cores, instances, redisCores];
    }),
  );
  const head = [
    "Live sessions",
    "Services",
    "Calls per second",
    "Syncs per second",
    "Authority cores",
    "Instances",
    "Redis cores",
  ];
  return table(head, rows);
}

function idleInstances(services: number, syncCores: number): number {
  return Math.ceil(Math.max(syncCores / IDLE_CORES_MAX, services / SERVICES_MAX));
}

/** The cost of fleets that only renew their leases. */
function fleetsTable(results: Results, c: Constants): string {
  const measured = mediansOf(results, "fleet/sync-load");
  const rows = [100, 500, 5_000, 100_000].map((services) => {
    const isMeasured = services <= 500;
    const syncCores = (services * c.sync) / 1e6;
    const instances = idleInstances(services, syncCores);
    const cores = isMeasured
      ? measured(`Authority CPU with ${services} idle clients: this build`)
      : syncCores + instances * c.pulls;
    const basis = isMeasured ? "CPU measured" : "Extrapolated";
    return [services, instances, cores, (services * c.watcher) / 1e6, basis];
  });
  return table(
    ["Idle services", "Instances", "Authority cores", "Authority memory for them (MB)", "Basis"],
    rows,
  );
}

function delayTable(costs: Costs): string {
  const services = 10_000;
  const rows = [BOUND_SECONDS, 10].flatMap((seconds) =>
    [4, 8, 16, 32].map((instances) => {
      const load = { revocationsPerSecond: 20, syncsPerSecond: (3 * services) / seconds };
      const syncCores = (load.syncsPerSecond * costs.sync) / 1000;
      const fits = instances >= idleInstances(services, syncCores);
      const fleet = { services, instances, ...load, isOneProcess: false };
      const times = fits ? simulated(fleet, costs) : undefined;
      return [`${seconds} s`, instances, ...(times ?? ["Too few instances", "–"])];
    }),
  );
  return table(["L", "Instances", "p50 (ms)", "p99 (ms)"], rows);
}

function checkTable(costs: Costs, fanOut: (name: string) => number): string {
  const rows = [1_000, 3_000].map((services) => {
    // The benchmark revokes one session at a time. Its cost per message already includes its few
    // Syncs and log reads.
    const load = { revocationsPerSecond: 0.001, syncsPerSecond: 0 };
    const fleet = { services, instances: 1, ...load, isOneProcess: true };
    const [p50 = NaN, p99 = NaN] = simulated(fleet, { ...costs, pulls: 0 }) ?? [];
    const real50 = fanOut(`SDKs, ${services}: last, p50`);
    const real99 = fanOut(`SDKs, ${services}: last, p99`);
    return [services, p50, real50 / p50, p99, real99 / p99];
  });
  const head = ["p50", "p99"].flatMap((p) => [
    `Simulated ${p} (ms)`,
    `Measured ${p}, relative to simulated`,
  ]);
  return table(["Services", ...head], rows);
}

function simulated(fleet: Fleet, costs: Costs): number[] | undefined {
  const times = simulate(fleet, costs);
  return times && [percentile(times, 50), percentile(times, 99)];
}

function table(head: readonly string[], rows: readonly Row[]): string {
  return markdownTable(
    head,
    rows.map((row) => row.map((cell) => (typeof cell === "number" ? formatNumber(cell) : cell))),
  );
}
