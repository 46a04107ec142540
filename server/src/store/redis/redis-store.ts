import { randomInt } from "node:crypto";

import { type Clock, sleep, systemClock, type Timer } from "../../base/clock.ts";
import { type Log, silentLog } from "../../base/log.ts";
import { PARTITION_COUNT, partitionOf } from "../../session/partition.ts";
import type { Revision } from "../../session/revision.ts";
import type { ArchiveBatch, ArchiveStep } from "../archive.ts";
import { AUDIT_LENGTH, AUDIT_RETENTION_MS, type AuditTrail } from "../audit-trail.ts";
import type { SetIncidentCommand, SetIncidentResult } from "../incident.ts";
import { reapRound } from "../reaper.ts";
import { LOG_RETENTION_MS, type RevocationLog } from "../revocation-log.ts";
import { RevocationSweeper } from "../revocation-sweeper.ts";
import type { SessionStore } from "../session-store.ts";
import type { PartitionStatistics, StatisticsQuery } from "../statistics.ts";
import type { PartitionSize, StoreHealth } from "../store-metrics.ts";
import type { Replication, Store, StoreOptions } from "../store.ts";
import { measurePartitions, readStatistics, setIncident } from "./admin.ts";
import { createAuditTrail, exportArchive } from "./audit.ts";
import { catchUpOnAudit, eraseSession, reapSessions, sweepSessions } from "./cleanup.ts";
import { AvailabilityLog } from "./connection/availability-log.ts";
import { createPlainClient, sentinelsOf } from "./connection/create-client.ts";
import { failureReason } from "./connection/failure-reason.ts";
import type { RedisCredentials } from "./connection/login.ts";
import {
  disconnect,
  RedisConnections,
  type RedisConnectionsOptions,
} from "./connection/redis-connections.ts";
import { parseRedisUrl, type RedisTarget } from "./connection/redis-url.ts";
import type { Sentinels } from "./connection/sentinels.ts";
import { TrustMode } from "./connection/trust-mode.ts";
import { createBatchingCreator } from "./create-session.ts";
import { PermissionMonitor } from "./doctor/permission-monitor.ts";
import { Preflight, UnsafeRedisError } from "./doctor/preflight.ts";
import { RedundancyMonitor } from "./doctor/redundancy-monitor.ts";
import type { VoteSettings } from "./doctor/voters.ts";
import { indexProvider, upsertImportMapping } from "./external-ids.ts";
import { LossRepair, type RepairSources } from "./failover/loss-repair.ts";
import { ReplicaWaits } from "./failover/replica-waits.ts";
import { HeldRecords } from "./held-records.ts";
import { HistoryTrimmer } from "./history/history-trimmer.ts";
import { readMoveMarks, registerMigration } from "./move-marks.ts";
import {
  findSessions,
  hasRequest,
  listLabeled,
  listSessions,
  readSession,
  scanSubject,
} from "./read-sessions.ts";
import { RedisLog } from "./redis-log.ts";
import { createBatchingRevoker, revokeDevice, revokeScope } from "./revoke-sessions.ts";
import { replaceSession, rotateSession } from "./rotate-session.ts";
import { createKeySpace } from "./scripts/keys.ts";
import type { ScriptClient } from "./scripts/script-loader.ts";
import { announceChange, createBatchingUpdater, rewriteSession } from "./update-session.ts";
import { createBatchingValidator, touchSessions } from "./validate-session.ts";
import { readVoters } from "./votes/elections.ts";
import { EndpointWatch } from "./votes/endpoint-watch.ts";
import { Voter } from "./votes/voter.ts";

/*
 * The production store. Each operation runs a script from `server/lua/`, and each script is one
 * atomic step in one partition. Any number of authority instances can therefore share one Redis
 * without storing sessions themselves. The files in this folder encode a script's arguments and
 * decode its reply. `connection/` runs the script, and fails the call if the reply could be stale.
 *
 * Calls are not queued while Redis is unreachable. They fail immediately, and the connection is
 * restored in the background.
 */

export interface RedisStoreOptions extends StoreOptions, RepairSources, VoteSettings {
  /** `redis[s]://…`, `redis[s]+sentinel://…` or `redis[s]+cluster://…`. */
  readonly url: string;
  readonly clock: Clock;
  /** Called before each connection attempt. @default the URL's password and the system's CAs */
  readonly credentials?: (() => RedisCredentials) | undefined;
  /**
   * Receives a line with the reason whenever the availability of Redis changes. @default no logging
   */
  readonly log?: Log;
  /**
   * If true, an unsafely configured Redis only causes a warning instead of failing `start`.
   * @default false
   */
  readonly dangerousRedis?: boolean;
  /** The names of the checks whose failure only causes a warning. @default [] */
  readonly skippedChecks?: readonly string[];
  /** If true, a voter consents to a failback that no newer epoch confirms. @default false */
  readonly allowsFailback?: boolean;
  /** Every partition gets a log generation of at least this. @default 0 */
  readonly lowestGeneration?: number;
  /** The prefix of every key, so that deployments can share a Redis. @default "cc:" */
  readonly namespace?: string;
  /**
   * If true, instances notify each other of new events through Pub/Sub. Otherwise they rely on
   * polling. @default true
   */
  readonly pubSub?: boolean;
  /**
   * After a disconnect, the longest time that revocations wait for the `calls` connection to
   * reconnect, in ms. @default 200
   */
  readonly callsFirstMs?: number;
  /**
   * The interval between reaper rounds, in ms, with ±20 % jitter, and between the sweeper's checks.
   * 0 disables both, and the redundancy checks.
   * @default 1_000 for the reaper, 5_000 for the sweeper
   */
  readonly reapIntervalMs?: number;
  /** The age in ms from which a full Redis loses unused anonymous sessions. @default never */
  readonly evictUnusedAfterMs?: number | undefined;
  /** The idle time in ms from which it loses any anonymous session, as a last resort. @default never */
  readonly evictIdleAfterMs?: number | undefined;
}

/** The default timeout of one Redis call, in ms. */
export const COMMAND_TIMEOUT_MS = 300;

/** Creates the Redis store. It does not connect until `start` is called. */
export function createRedisStore(options: RedisStoreOptions): Store {
  return new RedisStore(options);
}

/**
 * Creates the suffix by which an instance recognizes its own notifications. It is 32 random bits
 * written as spaces and tabs, so that earlier releases still parse the message as a number.
 */
function createSenderTag(): string {
  return Array.from({ length: 32 }, () => (randomInt(2) === 0 ? " " : "\t")).join("");
}

class RedisStore implements Store {
  readonly kind = "redis";
  readonly sessions: SessionStore;
  readonly log: RevocationLog;
  readonly audit: AuditTrail;
  readonly #options: RedisStoreOptions;
  readonly #mode: TrustMode;
  readonly #connections: RedisConnections;
  readonly #subscriber: ScriptClient | undefined;
  readonly #state: AvailabilityLog;
  readonly #preflight: Preflight;
  readonly #permissions: PermissionMonitor;
  readonly #redundancy: RedundancyMonitor;
  readonly #log: RedisLog;
  readonly #repair: LossRepair;
  readonly #replicaWaits: ReplicaWaits;
  readonly #channel: string;
  readonly #senderTag = createSenderTag();
  readonly #sweeper: RevocationSweeper;
  readonly #held: HeldRecords;
  readonly #trimmer: HistoryTrimmer;
  readonly #voter: Voter | undefined;
  readonly #endpointWatch: EndpointWatch | undefined;
  readonly #sentinels: Sentinels | undefined;
  readonly #closing = new AbortController();
  #reapedInRound = 0;
  #reapTimer: Timer | undefined;
  #hasStarted = false;

  constructor(options: RedisStoreOptions) {
    this.#options = options;
    this.#held = new HeldRecords(options.clock);
    const { commandTimeoutMs = COMMAND_TIMEOUT_MS, pubSub = true } = options;
    const { credentials, namespace = "cc:" } = options;
    const target = parseRedisUrl(options.url);
    const keys = createKeySpace(namespace);
    this.#channel = keys.notificationChannel;
    const { clock, log = silentLog } = options;
    this.#repair = new LossRepair({ ...options, namespace, log });
    this.#state = new AvailabilityLog(clock, log, PARTITION_COUNT);
    const { skippedChecks, dangerousRedis } = options;
    this.#voter = this.#createVoter(log);
    this.#mode = new TrustMode(target, options, this.#recheck);
    this.#sentinels = this.#createSentinels(target, log);
    const connection = { commandTimeoutMs, credentials, sentinels: this.#sentinels };
    const shared = { target, mode: this.#mode, keys };
    this.#connections = this.#createConnections({ ...shared, connection });
    const { client } = this.#connections;
    const noAudit = options.auditLength === 0;
    const user = target.username;
    this.#permissions = new PermissionMonitor({ ...shared, client, user, noAudit, clock, log });
    this.#preflight = new Preflight({
      ...{ ...shared, client, skippedChecks, dangerousRedis, clock, log },
      journal: this.#repair.directory,
      sentinels: this.#sentinels,
    });
    this.#redundancy = new RedundancyMonitor({ ...shared, ...connection, client, clock, log });
    this.audit = createAuditTrail(this.#connections.calls);
    this.#log = new RedisLog({
      connections: this.#connections,
      leaseMaxMs: options.maxStalenessMs,
      clock,
      repair: this.#repair,
      pubSub,
      callsFirstMs: options.callsFirstMs,
      voter: this.#voter,
      lowestGeneration: (partition) =>
        options.lowestGeneration ?? this.#voter?.lowestGeneration(partition) ?? 0,
      requireAdmission: () => this.#preflight.requireAdmission(),
    });
    this.log = this.#log;
    this.#subscriber = pubSub
      ? createPlainClient(target, { name: "nudges", ...connection })
      : undefined;
    this.#replicaWaits = new ReplicaWaits({
      ...shared,
      createClient: () => createPlainClient(target, { name: "waits", ...connection }),
    });
    // Without a listener, the driver would print errors. The other connections already log the same
    // failures.
    this.#subscriber?.on("error", ignore);
    this.#trimmer = new HistoryTrimmer({ ...options, runner: this.#connections.calls, log });
    this.#endpointWatch = this.#createEndpointWatch(target);
    this.sessions = this.#createSessions();
    this.#sweeper = new RevocationSweeper({
      clock: options.clock,
      // The check only resumes sweeps that failed or that another instance left, so it can be rare.
      intervalMs: options.reapIntervalMs ?? 5_000,
      sweep: (...step) => this.sessions.sweep(...step),
    });
  }

  async start(): Promise<void> {
    this.#sentinels?.watch({
      signal: this.#closing.signal,
      keepsPrimary: this.#mode.needsVotes,
      onMove: () => {
        this.#reconnectNow().catch(ignore);
      },
    });
    this.#subscribe();
    await this.#connections.connect();
    this.#hasStarted = true;
    if (this.#connections.calls.isConnected) {
      await this.#preflight.check();
      if (this.#permissions.isDue) await this.#permissions.check();
    }
    const { blockers } = this.#preflight;
    if (blockers.length > 0) throw new UnsafeRedisError(blockers, this.#options.skippedChecks);
    // Open the journal only now, so that a refused start leaves no files.
    await this.#repair.start(this.#mode);
    await this.#voter?.start();
    this.#scheduleReap();
    this.#sweeper.start();
    if (this.#options.reapIntervalMs !== 0) this.#redundancy.start();
    this.#endpointWatch?.start();
  }

  async setIncident(command: SetIncidentCommand): Promise<SetIncidentResult> {
    return await setIncident(this.#connections.calls, command);
  }

  async exportArchive(step: ArchiveStep): Promise<ArchiveBatch | undefined> {
    return await exportArchive(this.#connections.calls, step);
  }

  async readStatistics(query: StatisticsQuery): Promise<PartitionStatistics> {
    return await readStatistics(this.#connections.calls, query);
  }

  async deploymentId(): Promise<string> {
    return await this.#log.deploymentId();
  }

  health(): StoreHealth {
    const { isBlocking } = this.#permissions;
    const failed = new Set(this.#preflight.failures.map(({ check }) => check));
    return {
      ...this.#repair.health(),
      ...this.#connections.health(),
      ...(this.#voter && { isJoining: this.#voter.isJoining }),
      unavailableMs: this.#log.storeUnavailableMs().map((ageMs) => (isBlocking ? Infinity : ageMs)),
      failedChecks: isBlocking ? [...failed, "permissions"] : [...failed],
      historyShortfall: this.#trimmer.shortfall,
      redundancy: this.#redundancy.redundancy,
    };
  }

  async replicate(revisions: readonly Revision[], withinMs: number): Promise<Replication> {
    return await this.#replicaWaits.waitFor(revisions, withinMs);
  }

  stalePrimaryWindowMs(): number {
    return this.#mode.stalePrimaryWindowMs;
  }

  get mayReuseRevisions(): boolean {
    return this.#mode.mayReuseRevisions;
  }

  takeMinLatencyMs(): number {
    return this.#connections.calls.outstanding.takeMinLatencyMs();
  }

  now(): number {
    return this.#connections.calls.state.now();
  }

  partitionTimesMs(): readonly (number | undefined)[] {
    return this.#connections.calls.state.partitionTimesMs();
  }

  async measure(): Promise<readonly PartitionSize[]> {
    return await measurePartitions(this.#connections.calls);
  }

  async missingVoters(): Promise<readonly boolean[]> {
    if (!this.#usesVotes) return [];
    const states = await readVoters(this.#connections.client, this.#connections.calls.keys);
    return states.map((state) => state !== "voting");
  }

  async close(): Promise<void> {
    this.#closing.abort();
    for (const reporter of [this.#state, this.#permissions, this.#preflight, this.#redundancy])
      reporter.stop();
    this.#reapTimer?.cancel();
    for (const task of [this.#sweeper, this.#voter, this.#endpointWatch]) task?.stop();
    await Promise.all([
      this.#connections.close(),
      ...[this.#subscriber, this.#replicaWaits.client].map(disconnect),
    ]);
    await this.#repair.close();
  }

  readonly #checkPermissions = (): void => {
    this.#permissions.check().catch(ignore);
  };

  readonly #recheck = (): void => {
    // If a check is already running, it may miss the change, and the reaper runs another.
    this.#preflight.expire();
    this.#preflight.check().catch(ignore);
  };

  /** Skips the pause between connection attempts, which grows while a primary is dead. */
  async #reconnectNow(): Promise<void> {
    // A connection that the move has just ended needs a turn of the event loop to close.
    await sleep(1);
    const clients = [...this.#connections.clients, this.#subscriber, this.#replicaWaits.client];
    const connecting = clients.map(async (client) => {
      if (client?.status !== "reconnecting") return;
      // This cancels the driver's timer.
      client.disconnect();
      await client.connect();
    });
    await Promise.all(connecting);
    for (let partition = 0; partition < PARTITION_COUNT; partition += 1) {
      this.#log.listeners.notify(partition);
    }
  }

  #createConnections(
    shared: Pick<RedisConnectionsOptions, "target" | "mode" | "keys" | "connection">,
  ): RedisConnections {
    const options = this.#options;
    const { pubSub = true, meter: command } = options;
    return new RedisConnections({
      ...shared,
      logRetention: options.logRetention,
      senderTag: pubSub ? this.#senderTag : undefined,
      meter: command === undefined ? undefined : { clock: systemClock, command },
      auditLength: options.auditLength ?? AUDIT_LENGTH,
      auditRetentionMs: options.auditRetentionMs ?? AUDIT_RETENTION_MS,
      partitionState: this.#repair.state,
      states: this.#state,
      onDenied: this.#checkPermissions,
      onReady: () => {
        this.#checkPermissions();
        if (this.#hasStarted) this.#preflight.check().catch(ignore);
      },
      onNodes: () => {
        this.#preflight.expire();
      },
    });
  }

  #createVoter(log: Log): Voter | undefined {
    const { voter, allowsFailback } = this.#options;
    if (voter === undefined) return undefined;
    return new Voter({
      ...{ voter, allowsFailback, log, repair: this.#repair },
      readEpoch: (partition) => this.#connections.readEpoch(partition),
    });
  }

  get #usesVotes(): boolean {
    return this.#voter !== undefined || this.#mode.needsVotes;
  }

  /** Sentinels and the nodes of a cluster announce a new primary themselves. */
  #createEndpointWatch(target: RedisTarget): EndpointWatch | undefined {
    if (!this.#usesVotes || target.kind !== "single") return undefined;
    return new EndpointWatch({
      connections: this.#connections,
      isVoter: this.#voter !== undefined,
      target,
      credentials: this.#options.credentials,
      log: this.#options.log ?? silentLog,
      otherClients: () => [this.#subscriber, this.#replicaWaits.client],
    });
  }

  #createSentinels(target: RedisTarget, log: Log): Sentinels | undefined {
    return sentinelsOf(target, this.#options.credentials, {
      warn: (message) => {
        log.warn({}, message);
      },
      onCorrection: () => {
        this.#repair.state.markRevisionsStale();
      },
    });
  }

  #createSessions(): SessionStore {
    const { calls: runner, revocations } = this.#connections;
    const [held, trimmer] = [this.#held, this.#trimmer];
    return {
      create: trimmer.makingRoom(createBatchingCreator(runner, held, this.#repair)),
      validate: createBatchingValidator(runner),
      touch: (partition, touches, tenantIds) =>
        touchSessions(runner, { partition, touches, tenantIds }),
      read: async (sessionId, precondition, options) => {
        const { generation } = runner.state.lastSeenLog(partitionOf(sessionId));
        const record = await readSession(runner, sessionId, { ...options, precondition });
        if (record === undefined) held.forget(sessionId);
        else held.hold(record, generation);
        return record;
      },
      held: (sessionId) => held.get(sessionId),
      hasRequest: (partition, key) => hasRequest(revocations, partition, key),
      upsertImportMapping: trimmer.makingRoom((command) => upsertImportMapping(runner, command)),
      registerMigration: (command) => registerMigration(runner, command),
      readMoveMarks: (query) => readMoveMarks(runner, query),
      indexProvider: (command) =>
        indexProvider(command.step === "logout" ? revocations : runner, command),
      list: (query) => listSessions(runner, query),
      listLabeled: (query) => listLabeled(runner, query),
      find: (query) => findSessions(runner, query),
      scanSubject: (query) => scanSubject(runner, query),
      erase: (sessionId) => {
        held.forget(sessionId);
        return eraseSession(runner, sessionId);
      },
      update: trimmer.makingRoom(createBatchingUpdater(runner, held, trimmer.costlyUpdates)),
      announceChange: (command) => announceChange(runner, command),
      rewrite: (command) => rewriteSession(runner, command),
      rotate: trimmer.makingRoom((command) => rotateSession(runner, command)),
      replace: (command) => replaceSession(runner, command),
      revoke: createBatchingRevoker(revocations, held),
      revokeScope: async (command) => {
        const result = await revokeScope(revocations, command);
        if (command.scope.kind !== "subject") this.#sweeper.sweepSoon(command.partition);
        return result;
      },
      revokeDevice: (command) => revokeDevice(runner, command),
      sweep: (partition, pauseMs) => sweepSessions(runner, partition, pauseMs),
      reap: (partition, limit) =>
        reapSessions(runner, partition, {
          logRetentionMs: this.#logRetentionMs,
          limit,
          auditLimit: limit,
        }),
    };
  }

  get #logRetentionMs(): number {
    return this.#options.logRetentionMs ?? LOG_RETENTION_MS;
  }

  /**
   * Subscribes to Pub/Sub on a dedicated connection. If it breaks, events are only delayed, because
   * polling still finds them.
   */
  #subscribe(): void {
    const subscriber = this.#subscriber;
    if (subscriber === undefined) {
      return;
    }
    subscriber.on("ready", () => {
      subscriber.subscribe(this.#channel).catch((error: unknown) => {
        if (failureReason(error) === "NOPERM") this.#checkPermissions();
      });
    });
    subscriber.on("message", (_channel: string, message: string) => {
      // The script's reply delivers this instance's own events.
      if (!message.endsWith(this.#senderTag)) this.#log.listeners.notify(Number(message));
    });
    subscriber.connect().catch(ignore);
  }

  #scheduleReap(): void {
    const { clock, reapIntervalMs = 1_000 } = this.#options;
    if (reapIntervalMs === 0 || this.#closing.signal.aborted) {
      return;
    }
    const jitter = (randomInt(400) - 200) / 1_000;
    this.#reapTimer = clock.setTimer(reapIntervalMs * (1 + jitter), () => {
      this.#reapAll()
        .catch(ignore)
        .finally(() => {
          this.#scheduleReap();
        })
        .catch(ignore);
    });
  }

  async #reapAll(): Promise<void> {
    this.#held.expire();
    if (this.#connections.client.status === "ready") {
      const { isDue } = this.#preflight;
      if (isDue) await this.#preflight.check();
      if (isDue || this.#permissions.isDue) await this.#permissions.check();
    }
    // One unreachable cluster node must not stop the reaping and eviction on the others.
    await this.#connections.prepare().catch(ignore);
    // Steps with work take turns, so that they do not block Redis. Idle ones share a round trip.
    const isIdle = this.#reapedInRound === 0;
    this.#reapedInRound = 0;
    const rounds: Promise<void>[] = [];
    for (let partition = 0; partition < PARTITION_COUNT; partition += 1) {
      // A failure in one partition, such as a moving slot, must not stop the reaping of the others.
      const round = this.#reapPartition(partition).catch(ignore);
      if (isIdle) rounds.push(round);
      else await round;
    }
    await Promise.all(rounds);
    await this.#trimmer.trim();
  }

  async #reapPartition(partition: number): Promise<void> {
    const reap: SessionStore["reap"] = async (...step) => {
      const reaped = await this.sessions.reap(...step);
      this.#reapedInRound += reaped;
      return reaped;
    };
    if (await reapRound({ reap }, partition)) {
      await catchUpOnAudit(this.#connections.calls, partition, this.#logRetentionMs);
    }
  }
}

function ignore(): void {
  // These failures are either reported elsewhere or harmless.
}
