import { type Clock, sleep, systemClock, waitWithDeadline } from "../../base/clock.ts";
import { randomBase62 } from "../../base/random.ts";
import { PARTITION_COUNT } from "../../session/partition.ts";
import type { Revision } from "../../session/revision.ts";
import {
  type NotificationListener,
  NotificationListeners,
  type PullResult,
  type RevocationLog,
} from "../revocation-log.ts";
import type { RedisConnections } from "./connection/redis-connections.ts";
import type { ScriptRunner } from "./connection/script-runner.ts";
import type { LossRepair } from "./failover/loss-repair.ts";
import { preloadEvents } from "./failover/replay-events.ts";
import { PauseGate } from "./pause-gate.ts";
import { type PullCommand, pullRevocations, type WitnessSearch } from "./pull-revocations.ts";
import type { Voter } from "./votes/voter.ts";

const DEPLOYMENT_ID_PARTITION = 0;

/**
 * The delays between polls for a witness (see `RedisLog`), in ms. A running instance responds
 * within its pull interval. If none is running, their sum delays the first request after startup.
 */
const WITNESS_WAITS_MS = [10, 20, 40, 80, 120, 130];

/**
 * The longest time that the `revocations` connection waits for the `calls` connection before it
 * opens a partition, in ms.
 */
const CALLS_FIRST_MS = 200;

/**
 * After this long without Redis, in ms, revocations fail at once instead of waiting for a
 * connection, so that their clients have time to reach another instance.
 */
const DOWN_MS = 1000;

/**
 * A voter reads a new generation this many further times, at this interval in ms. Its election takes
 * several votes, and the regular pulls wait for a majority meanwhile.
 */
const ELECTION_READS = { count: 20, intervalMs: 40 };

type PullRange = Pick<PullCommand, "partition" | "from" | "limit">;

interface LogOptions {
  readonly connections: RedisConnections;
  /** The staleness bound that this instance grants to clients, in ms. */
  readonly leaseMaxMs: number;
  readonly clock: Clock;
  /** Reports and repairs the data losses that pulls detect. */
  readonly repair: LossRepair;
  /** False if Pub/Sub notifications are off, so that only polling finds new events. */
  readonly pubSub: boolean;
  /** Overrides `CALLS_FIRST_MS`. */
  readonly callsFirstMs: number | undefined;
  /** Undefined if this instance is no voter. */
  readonly voter: Voter | undefined;
  /** Returns the generation below which a pull opens a new one. */
  readonly lowestGeneration: (partition: number) => number;
  /** Rejects while no partition may be opened. Every write to Redis needs an open partition. */
  readonly requireAdmission: () => Promise<void>;
}

/**
 * The revocation log in Redis. Each partition has one stream, which a "pull" reads with one script.
 *
 * Every pull also stores this instance's staleness bound, so that Redis has it before any client is
 * granted it. A pull also maintains the deployment id. After a FLUSHALL, it writes back the id that
 * clients' positions refer to, unless a newly started instance has stored its own first.
 *
 * An instance that has not read the log for the staleness bound L, because it has just started or
 * was cut off, cannot detect a restore. Clients may be ahead of the restored log, and would miss
 * events once it has grown past their position. The instance therefore asks for a witness: another
 * instance that has read the log continuously. If none responds, it starts a new generation,
 * against which every client's position is checked.
 *
 * Pulls run even without traffic, so they also monitor the `calls` connection and reopen its closed
 * partitions.
 */
export class RedisLog implements RevocationLog {
  readonly listeners = new NotificationListeners();
  readonly #connections: RedisConnections;
  readonly #leaseMaxMs: number;
  readonly #clock: Clock;
  readonly #repair: LossRepair;
  readonly #voter: Voter | undefined;
  readonly #lowestGeneration: LogOptions["lowestGeneration"];
  /**
   * For each partition, the monotonic time at which the `calls` connection was last seen working.
   */
  readonly #servedAtMs: number[];
  /** The partitions whose recent events have been loaded for replay, or are being loaded. */
  readonly #preloadedPartitions = new Set<number>();
  /** For each partition, the latest generation that the voter has read. */
  readonly #votedGenerations: number[] = [];
  readonly #pauseGate: PauseGate;
  #deploymentId = randomBase62(22);
  #hasDeploymentId = false;

  constructor(options: LogOptions) {
    const { connections, leaseMaxMs, clock, repair, pubSub, callsFirstMs } = options;
    this.#voter = options.voter;
    this.#lowestGeneration = options.lowestGeneration;
    this.#connections = connections;
    this.#leaseMaxMs = leaseMaxMs;
    this.#clock = clock;
    this.#repair = repair;
    this.#servedAtMs = Array<number>(PARTITION_COUNT).fill(clock.monotonicMs());
    this.#pauseGate = new PauseGate({
      clock,
      pauseMs: leaseMaxMs,
      requestPull: this.listeners.notify.bind(this.listeners),
    });
    for (const runner of [connections.calls, connections.revocations]) {
      // Without a listener, nothing pulls regularly, and a long gap between pulls is normal.
      runner.setGate((partition) =>
        this.listeners.isEmpty ? undefined : this.#pauseGate.hold(partition),
      );
      if (pubSub) runner.setWriteListener(this.listeners.notify.bind(this.listeners));
    }
    connections.calls.setOpener(async (partition) => {
      await options.requireAdmission();
      await this.#pull(connections.calls, { partition, from: undefined, limit: 1 });
    });
    connections.revocations.setOpener(async (partition) => {
      // Let the `calls` connection reconnect first. It may reveal a new primary while this
      // connection still leads to the old one, where a revocation would be lost.
      const endsAtMs = systemClock.monotonicMs() + (callsFirstMs ?? CALLS_FIRST_MS);
      const isDown =
        !connections.revocations.isConnected &&
        (this.storeUnavailableMs()[partition] ?? 0) > DOWN_MS;
      if (!isDown)
        await waitWithDeadline(endsAtMs, this.#waitForCallsConnection(partition, endsAtMs));
      await options.requireAdmission();
      await this.#pull(connections.revocations, { partition, from: undefined, limit: 1 });
    });
  }

  /** Returns how long each partition has been unable to serve calls, in ms, or 0 if it can. */
  storeUnavailableMs(): readonly number[] {
    const nowMs = this.#clock.monotonicMs();
    return this.#servedAtMs.map((servedAtMs, partition) =>
      this.#connections.calls.isServing(partition) ? 0 : nowMs - servedAtMs,
    );
  }

  /**
   * Returns the deployment id. Once it has been read, this works even while Redis is unreachable.
   */
  async deploymentId(): Promise<string> {
    if (!this.#hasDeploymentId) {
      await this.#connections.revocations.ready(DEPLOYMENT_ID_PARTITION);
    }
    return this.#deploymentId;
  }

  async pull(partition: number, from: Revision | undefined, limit: number): Promise<PullResult> {
    const { revocations } = this.#connections;
    try {
      await revocations.ready(partition);
      const result = await this.#pull(revocations, { partition, from, limit });
      this.#openForCalls(partition);
      this.#preloadEvents(partition);
      return result;
    } finally {
      this.#pauseGate.recordPull(partition);
    }
  }

  async pullHistory(
    partition: number,
    from: Revision | undefined,
    limit: number,
  ): Promise<PullResult> {
    const { calls } = this.#connections;
    await calls.ready(partition);
    return await this.#pull(calls, { partition, from, limit });
  }

  onNotification(listener: NotificationListener): () => void {
    return this.listeners.add(listener);
  }

  /**
   * Waits until the `calls` connection has reconnected and its attempt to open the partition has
   * succeeded or failed.
   */
  async #waitForCallsConnection(partition: number, endsAtMs: number): Promise<void> {
    const { calls } = this.#connections;
    while (!calls.isConnected && systemClock.monotonicMs() < endsAtMs) await sleep(5);
    await calls.ready(partition).catch(() => undefined);
  }

  #openForCalls(partition: number): void {
    const { calls } = this.#connections;
    calls.ready(partition).then(
      () => {
        if (calls.isServing(partition)) this.#servedAtMs[partition] = this.#clock.monotonicMs();
      },
      () => undefined,
    );
  }

  /**
   * Loads the revocations from before this instance started, once per partition and in the
   * background.
   */
  #preloadEvents(partition: number): void {
    if (this.#preloadedPartitions.has(partition)) return;
    this.#preloadedPartitions.add(partition);
    preloadEvents(this.#connections.calls, partition).catch(() => {
      this.#preloadedPartitions.delete(partition);
    });
  }

  #remember({ head, events }: PullResult): void {
    const { state } = this.#connections.revocations;
    for (const event of events) state.events.remember(event);
    if (events.length > 0) state.closeIfGenerationOutdated(head.partition, head.generation);
  }

  async #pull(runner: ScriptRunner, range: PullRange): Promise<PullResult> {
    const result = await this.#read(runner, range);
    this.#followElection(runner, result.head).catch(() => undefined);
    await runner.confirmPull(range.partition);
    return result;
  }

  /** Lets a voter answer sooner at the start of a generation. It stops at the first failure. */
  async #followElection(runner: ScriptRunner, { partition, generation }: Revision): Promise<void> {
    if (this.#voter === undefined || generation <= (this.#votedGenerations[partition] ?? 0)) return;
    this.#votedGenerations[partition] = generation;
    for (let read = 0; read < ELECTION_READS.count; read += 1) {
      await sleep(ELECTION_READS.intervalMs);
      await this.#read(runner, { partition, from: undefined, limit: 1 });
    }
  }

  /**
   * Reads a partition and votes. If necessary, it first waits for a witness and replays lost events.
   * The result may lack a majority.
   */
  async #read(runner: ScriptRunner, range: PullRange): Promise<PullResult> {
    const storesDeploymentId = range.partition === DEPLOYMENT_ID_PARTITION;
    // Check by elapsed time, because a paused process can miss a restore without losing its
    // connection.
    const wasPulledRecently = runner.state.wasPulledWithin(range.partition, this.#leaseMaxMs);
    let search: WitnessSearch | undefined = wasPulledRecently
      ? undefined
      : { asked: 0, alone: false };
    for (let attempt = 0; ; attempt += 1) {
      const pulled = await pullRevocations(runner, {
        partition: range.partition,
        from: range.from,
        limit: range.limit,
        leaseMaxMs: this.#leaseMaxMs,
        deploymentId: storesDeploymentId ? this.#deploymentId : undefined,
        search,
        lowestGeneration: this.#lowestGeneration(range.partition),
      });
      if (pulled.kind === "pulled") {
        this.#repair.recordPull(pulled, runner === this.#connections.revocations);
        if (storesDeploymentId) {
          this.#deploymentId = pulled.deploymentId;
          this.#hasDeploymentId = true;
        }
        if (runner === this.#connections.revocations) this.#remember(pulled.result);
        if (this.#repair.isRepaired(pulled.result.head)) {
          this.#voter?.answer(runner, { head: pulled.result.head, probe: pulled.probe });
          return pulled.result;
        }
        // The log may lack events that this instance remembers. Replay them and pull again before
        // returning a result.
        await this.#repair.repair(runner, pulled.result.head);
        search = undefined;
        continue;
      }
      await new Promise<void>((resolve) => {
        systemClock.setTimer(WITNESS_WAITS_MS[attempt] ?? 0, resolve);
      });
      search = { asked: pulled.asked, alone: attempt + 1 >= WITNESS_WAITS_MS.length };
    }
  }
}
