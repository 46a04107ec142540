import { type Clock, systemClock, waitWithDeadline } from "../../../base/clock.ts";
import type { Log } from "../../../base/log.ts";
import { PARTITION_COUNT } from "../../../session/partition.ts";
import {
  ROOM_FOR_ANONYMOUS,
  ROOM_FOR_HISTORY,
  ROOM_FOR_UNUSED,
  ROOM_FOR_WAITING,
} from "../../memory-order.ts";
import { StoreFullError } from "../../store-error.ts";
import type { HistoryShortfall } from "../../store-metrics.ts";
import type { ScriptRunner } from "../connection/script-runner.ts";
import { type ClockReading, reportClockJump } from "./clock-jumps.ts";
import {
  type Cut,
  hasBacklog,
  hasCostlyUpdates,
  isUnderPressure,
  planCuts,
  sessionTarget,
  TIERS,
  tierTarget,
} from "./eviction-plan.ts";
import { explainShortfall, forecastShortfall } from "./forecast.ts";
import { decodeMemory, type NodeMemory, type PartitionMemory, totalsOf } from "./memory-usage.ts";
import { NodePressure } from "./node-pressure.ts";
import { evictSessions, type SessionCut, type SessionEviction } from "./session-eviction.ts";

/** The most entries that one script evicts. It must match `STEP_MAX` in `lua/trim_history.lua`. */
const STEP_MAX = 200;

/** The most scripts per cut and round. The next round continues. */
const STEPS_MAX = 100;

/** The longest time that a refused call waits for a round before its retry, in ms. */
const RETRY_WAIT_MS = 250;

/** The most retries of a refused call. Their waits fit into the SDK's default deadline. */
const RETRIES_MAX = 3;

/** How long refused calls start no round after one that left too little to evict, in ms. */
const RETRY_SPACING_MS = 500;

/** The number of session records per partition whose size is measured. */
const SESSION_SAMPLES = 4;

const FORECAST_INTERVAL_MS = 60_000;
const WARNING_INTERVAL_MS = 3_600_000;

const FULL_WARNING =
  "Redis uses more than 80 % of maxmemory, so anonymous sessions are refused, and logins will be " +
  "from 85 %. coatcheck doctor shows what uses the memory";

interface TrimmerOptions {
  readonly runner: ScriptRunner;
  readonly clock: Clock;
  readonly log: Log;
  readonly evictUnusedAfterMs?: number | undefined;
  readonly evictIdleAfterMs?: number | undefined;
}

/** Evicts history and anonymous sessions from each Redis node that is short of memory. */
export class HistoryTrimmer {
  /** The latest forecast, over all nodes. */
  shortfall: HistoryShortfall = { security: 0, routine: 0 };
  /** The partitions in which updates must give way to logins. */
  readonly costlyUpdates = new Set<number>();
  readonly #options: TrimmerOptions;
  /** The latest reading of the clock behind each partition. */
  readonly #readings = new Map<number, ClockReading>();
  readonly #warnedAtMs = new Map<string, number>();
  /** By the replication id of the node. */
  readonly #pressures = new Map<string | undefined, NodePressure>();
  #lastRound: Promise<void> = Promise.resolve();
  #roundForRetries: Promise<void> | undefined;
  #retriesFromMs = -Infinity;
  #forecastAtMs = -Infinity;

  constructor(options: TrimmerOptions) {
    this.#options = options;
  }

  /** Runs a round after any that is in progress. It never rejects. */
  trim(): Promise<void> {
    return (this.#lastRound = this.#lastRound.then(() => this.#trimNodes()));
  }

  /**
   * Wraps a store operation, so that it is refused for lack of memory only after a round. A burst can
   * fill Redis between two scheduled rounds. The refusal has written nothing, so the retry is safe.
   */
  makingRoom<Args extends unknown[], Result>(
    operation: (...args: Args) => Promise<Result>,
    retries = RETRIES_MAX,
  ): (...args: Args) => Promise<Result> {
    return (...args) =>
      operation(...args).catch(async (error: unknown) => {
        const mayRetry = error instanceof StoreFullError && retries > 0;
        const round = mayRetry ? this.#trimForRetry() : undefined;
        if (round === undefined) throw error;
        await waitWithDeadline(systemClock.monotonicMs() + RETRY_WAIT_MS, round);
        return await this.makingRoom(operation, retries - 1)(...args);
      });
  }

  #trimForRetry(): Promise<void> | undefined {
    if (systemClock.monotonicMs() < this.#retriesFromMs) return undefined;
    return (this.#roundForRetries ??= this.trim().then(() => {
      this.#roundForRetries = undefined;
    }));
  }

  async #trimNodes(): Promise<void> {
    const nowMs = this.#options.clock.monotonicMs();
    const isForecastDue = nowMs >= this.#forecastAtMs;
    const groups = this.#partitionsByNode();
    for (const id of this.#pressures.keys()) if (!groups.has(id)) this.#pressures.delete(id);
    const nodes = await successesOf(
      [...groups].map(([id, partitions]) => this.#trimNode(id, partitions, isForecastDue)),
    );
    // A round evicts only the excess that it measured, so a fast writer can refill a node meanwhile.
    const full = nodes.filter((node) => isUnderPressure(node, ROOM_FOR_ANONYMOUS));
    const isFutile = full.some((node) => !hasBacklog(node));
    this.#retriesFromMs = isFutile ? systemClock.monotonicMs() + RETRY_SPACING_MS : -Infinity;
    if (full.length > 0) this.#warn("full", FULL_WARNING);
    this.costlyUpdates.clear();
    for (const { partition } of nodes.filter(hasCostlyUpdates).flat())
      this.costlyUpdates.add(partition);
    if (!isForecastDue || nodes.flat().length === 0) return;
    this.#forecastAtMs = nowMs + FORECAST_INTERVAL_MS;
    const forecasts = nodes.map((node) => forecastShortfall(node, this.#options.runner));
    this.shortfall = {
      security: Math.round(Math.max(...forecasts.map(({ security }) => security))),
      routine: Math.round(Math.max(...forecasts.map(({ routine }) => routine))),
    };
    const explanation = explainShortfall(this.shortfall);
    if (explanation === undefined) return;
    const topic = this.shortfall.security > 0 ? "security forecast" : "routine forecast";
    this.#warn(topic, `Redis is too small for the audit trail: ${explanation}`);
  }

  /** Groups the open partitions by their node, which a replication id identifies. */
  #partitionsByNode(): ReadonlyMap<string | undefined, readonly number[]> {
    const { runner } = this.#options;
    const nodes = new Map<string | undefined, number[]>();
    for (let partition = 0; partition < PARTITION_COUNT; partition += 1) {
      if (!runner.isOpen(partition)) continue;
      const { replicationId } = runner.state.lastSeenLog(partition);
      const id = runner.mode.memoryScope({ node: replicationId, database: "" });
      nodes.set(id, [...(nodes.get(id) ?? []), partition]);
    }
    return nodes;
  }

  async #trimNode(
    id: string | undefined,
    partitions: readonly number[],
    measuresAll: boolean,
  ): Promise<NodeMemory> {
    const { clock, evictUnusedAfterMs: age } = this.#options;
    const pressure = this.#pressures.get(id) ?? new NodePressure(age);
    this.#pressures.set(id, pressure);
    const first = await successesOf([this.#measureWithClock(partitions[0] ?? 0)]);
    const isCalm = !measuresAll && first.length > 0 && !isUnderPressure(first);
    let node = isCalm ? first : await this.#measureAll(partitions);
    if (node.length > 0) pressure.observe(node, clock.monotonicMs());
    if (isCalm) return node;
    let waitingBytes = 0;
    for (const tier of TIERS) {
      if (tier.outlastsSpikes === true && !pressure.justifiesLoss(node)) break;
      if (tier.outlastsSpikes === true && age !== undefined && planCuts(node, tier).length > 0) {
        waitingBytes = await this.#evictUnusedBefore(node, pressure, {
          age,
          target: tierTarget(node, tier),
        });
        node = await this.#measureAll(partitions);
      }
      let evicted = 0;
      for (const cut of planCuts(node, tier, waitingBytes))
        evicted += await this.#cut(cut).catch(() => 0);
      if (evicted === 0) continue;
      this.#warn(
        tier.name,
        `Evicting ${tier.name} before the end of the retention, to leave Redis's memory to ` +
          "sessions. coatcheck doctor shows what uses the memory",
      );
      node = await this.#measureAll(partitions);
    }
    return (await this.#evictAnonymous(node, pressure)) ? await this.#measureAll(partitions) : node;
  }

  /** Evicts unused sessions in place of history. Returns the bytes for which that history waits. */
  async #evictUnusedBefore(
    node: NodeMemory,
    pressure: NodePressure,
    cut: Pick<SessionCut, "age" | "target">,
  ): Promise<number> {
    // The pressure justifies a loss, so no size counts as a spike.
    const unused = await this.#evict(node, { ...cut, kind: "unused", ceiling: Number.MAX_VALUE });
    if (unused.isUnfinished) return Infinity;
    if (unused.leftBytes < Infinity && pressure.hasWaitedInVain()) return 0;
    const waitingMax = (ROOM_FOR_WAITING - ROOM_FOR_HISTORY) * totalsOf(node).limitBytes;
    return Math.min(unused.leftBytes, waitingMax);
  }

  /** Evicts unused sessions under lasting pressure, and then idle ones. Returns true if any went. */
  async #evictAnonymous(node: NodeMemory, pressure: NodePressure): Promise<boolean> {
    const { evictUnusedAfterMs, evictIdleAfterMs } = this.#options;
    const idleAge = pressure.justifiesIdleLoss(node) ? evictIdleAfterMs : undefined;
    // With only the setting for idle sessions, those of them that are unused still go first.
    const age = evictUnusedAfterMs ?? idleAge;
    if (age === undefined || !pressure.hasLasted(node, ROOM_FOR_UNUSED)) return false;
    const ceiling = pressure.ceilingBytes(node);
    const evict = (kind: SessionCut["kind"], age: number, spare = 0): Promise<SessionEviction> =>
      this.#evict(node, { kind, age, target: sessionTarget(node, kind) + spare, ceiling });
    const { deleted, leftBytes } = await evict("unused", age);
    if (idleAge === undefined || leftBytes === Infinity) return deleted > 0;
    // No idle session goes in place of unused ones that are still too young.
    const waitingBytes = pressure.hasWaitedInVain() ? 0 : leftBytes;
    return deleted + (await evict("idle", idleAge, waitingBytes)).deleted > 0;
  }

  async #evict(node: NodeMemory, cut: SessionCut): Promise<SessionEviction> {
    const eviction = await evictSessions(this.#options.runner, node, cut);
    const message = `Evicting ${cut.kind} anonymous sessions, because Redis stays short of memory`;
    if (eviction.deleted > 0) this.#warn(cut.kind, message);
    return eviction;
  }

  #measureAll(partitions: readonly number[]): Promise<NodeMemory> {
    return successesOf(partitions.map((partition) => this.#measure(partition, SESSION_SAMPLES)));
  }

  async #measureWithClock(partition: number): Promise<PartitionMemory> {
    const sentAtMs = systemClock.monotonicMs();
    const memory = await this.#measure(partition);
    const reading = { clockMs: memory.clockMs, sentAtMs, receivedAtMs: systemClock.monotonicMs() };
    reportClockJump(this.#options.log, this.#readings.get(partition) ?? reading, reading);
    this.#readings.set(partition, reading);
    return memory;
  }

  async #measure(partition: number, samples = 0): Promise<PartitionMemory> {
    const { runner } = this.#options;
    const keys = [runner.keys.head(partition)];
    const call = { partition, attempt: "measure the memory of a partition", keys, args: [samples] };
    return decodeMemory(partition, await runner.run("measure_memory", call));
  }

  /** Returns the number of evicted entries. The steps take turns with other calls. */
  async #cut({ partition, part, keep }: Cut): Promise<number> {
    const { runner } = this.#options;
    const keys = [runner.keys.head(partition)];
    const call = { partition, attempt: "evict history", keys, args: [part, keep] };
    let evicted = 0;
    for (let step = 0; step < STEPS_MAX; step += 1) {
      const count = Number(await runner.run("trim_history", call));
      evicted += count;
      if (count !== STEP_MAX) break;
    }
    return evicted;
  }

  /** Logs a warning, unless there was one on the topic within the last hour. */
  #warn(topic: string, message: string): void {
    const { clock, log } = this.#options;
    const nowMs = clock.monotonicMs();
    if (nowMs < (this.#warnedAtMs.get(topic) ?? -Infinity) + WARNING_INTERVAL_MS) return;
    this.#warnedAtMs.set(topic, nowMs);
    log.warn({}, message);
  }
}

/** A failure in one partition, such as a moving slot, must not stop the others. A metric counts it. */
async function successesOf<Value>(promises: readonly Promise<Value>[]): Promise<Value[]> {
  const results = await Promise.allSettled(promises);
  return results.flatMap((each) => (each.status === "fulfilled" ? [each.value] : []));
}
