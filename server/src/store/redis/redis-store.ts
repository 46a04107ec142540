import { randomInt } from "node:crypto";

import { type Clock, systemClock, type Timer } from "../../base/clock.js";
import { type Log, silentLog } from "../../base/log.js";
import { PARTITION_COUNT, partitionOf } from "../../session/partition.js";
import type { Revision } from "../../session/revision.js";
import type { ArchiveBatch, ArchiveStep } from "../archive.js";
import { AUDIT_LENGTH, AUDIT_RETENTION_MS, type AuditTrail } from "../audit-trail.js";
import type { SetIncidentCommand, SetIncidentResult } from "../incident.js";
import { reapRound } from "../reaping.js";
import type { Replication } from "../replication.js";
import type { RevocationLog } from "../revocation-log.js";
import { RevocationSweeper } from "../revocation-sweeper.js";
import type { SessionStore } from "../session-store.js";
import type { PartitionStatistics, StatisticsQuery } from "../statistics.js";
import type { PartitionSize, StoreCondition } from "../store-measure.js";
import type { Store, StoreOptions } from "../store.js";
import { appendDenied } from "./append-denied.js";
import { createSession } from "./create-session.js";
import { Preflight, UnsafeRedisError } from "./doctor/preflight.js";
import { exportArchive } from "./export-archive.js";
import { ReplicaWaits } from "./failover/replica-waits.js";
import { findSessions } from "./find-sessions.js";
import { hasRequest } from "./has-request.js";
import { keepTicket } from "./keep-ticket.js";
import { createPlainClient, parseRedisUrl, type RedisCredentials } from "./link/connection.js";
import { EventMemory } from "./link/event-memory.js";
import { failureReason } from "./link/failure-reason.js";
import { HistoryReport } from "./link/history-report.js";
import { createKeySpace } from "./link/keys.js";
import { LinkState } from "./link/link-state.js";
import { PartitionKnowledge } from "./link/partition-knowledge.js";
import { disconnect, RedisConnections } from "./link/redis-connections.js";
import { Rights } from "./link/rights.js";
import type { ScriptClient } from "./link/scripts.js";
import { listSessions } from "./list-sessions.js";
import { measurePartitions } from "./measure-partition.js";
import { exportAudit, readAudit } from "./read-audit.js";
import { readSession } from "./read-session.js";
import { readStatistics } from "./read-statistics.js";
import { reapSessions } from "./reap-sessions.js";
import { RedisLog } from "./redis-log.js";
import { replaceSession } from "./replace-session.js";
import { revokeDevice } from "./revoke-device.js";
import { revokeScope } from "./revoke-scope.js";
import { revokeSession } from "./revoke-session.js";
import { rewriteSession } from "./rewrite-session.js";
import { rotateSession } from "./rotate-session.js";
import { setIncident } from "./set-incident.js";
import { settleSessions } from "./settle-sessions.js";
import { touchSessions } from "./touch-sessions.js";
import { updateSession } from "./update-session.js";
import { createValidate } from "./validate-session.js";

/*
 * The store of production. Every operation is one script in `server/lua/`, and each
 * script is one atomic step in one partition, so that any number of replicas can share
 * one Redis and hold nothing themselves. The files here make a script's arguments and
 * read its reply; `link/` runs it, and refuses where an answer could be wrong.
 *
 * No call waits in a queue of ours. While there is no connection every call fails at
 * once, and the connection comes back by itself.
 */

/** The options of the Redis store. */
export interface RedisStoreOptions extends StoreOptions {
  /** `redis[s]://…`, `redis[s]+sentinel://…` or `redis[s]+cluster://…`. */
  readonly url: string;
  readonly clock: Clock;
  /** Asked before each attempt to connect. @default the URL's password, the system's authorities */
  readonly credentials?: (() => RedisCredentials) | undefined;
  /** Told of each change of the way to Redis, with its reason. @default nobody */
  readonly log?: Log;
  /** True if it starts on a Redis that the doctor refuses, and only warns of it. @default false */
  readonly dangerousRedis?: boolean;
  /** The beginning of every key, so that deployments can share a Redis. @default "cc:" */
  readonly namespace?: string;
  /** True if replicas tell each other of new events. Otherwise their timers find it. @default true */
  readonly pubSub?: boolean;
  /**
   * The time for which this replica remembers the log's events, in ms. What a failover loses of
   * them is replayed. 0: nothing is. @default 300_000
   */
  readonly rememberForMs?: number;
  /** The longest wait of revocations for the connection for calls after a break, in ms. @default 200 */
  readonly callsFirstMs?: number;
  /** Time between two rounds of the reaper, in ms, ± 20 %. 0: it never runs. @default 1_000 */
  readonly reapIntervalMs?: number;
}

/** The time that one call of Redis may take unless it is told otherwise, in ms. */
export const COMMAND_TIMEOUT_MS = 300;

/** Longer than any failover that still lets the promoted Redis serve what it has. */
const REMEMBER_FOR_MS = 300_000;

/** Makes the store. `start` connects it. */
export function createRedisStore(options: RedisStoreOptions): Store {
  return new RedisStore(options);
}

class RedisStore implements Store {
  readonly kind = "redis";
  readonly sessions: SessionStore;
  readonly log: RevocationLog;
  readonly audit: AuditTrail;
  readonly #options: RedisStoreOptions;
  readonly #connections: RedisConnections;
  readonly #subscriber: ScriptClient | undefined;
  readonly #state: LinkState;
  readonly #preflight: Preflight;
  readonly #rights: Rights;
  readonly #log: RedisLog;
  readonly #report: HistoryReport;
  readonly #replicaWaits: ReplicaWaits;
  readonly #channel: string;
  readonly #sweeper: RevocationSweeper;
  #reapTimer: Timer | undefined;
  #hasStarted = false;
  #closed = false;

  constructor(options: RedisStoreOptions) {
    this.#options = options;
    const { commandTimeoutMs = COMMAND_TIMEOUT_MS, pubSub = true } = options;
    const { logRetention, credentials } = options;
    const target = parseRedisUrl(options.url);
    const keys = createKeySpace(options.namespace ?? "cc:");
    this.#channel = keys.notificationChannel;
    const { clock, log = silentLog, meter: command } = options;
    const { rememberForMs: keptMs = REMEMBER_FOR_MS } = options;
    const events = new EventMemory({ clock, keptMs, keptMax: logRetention });
    this.#state = new LinkState(clock, log, PARTITION_COUNT);
    this.#connections = new RedisConnections({
      target,
      connection: { commandTimeoutMs, credentials },
      keys,
      logRetention,
      pubSub,
      meter: command === undefined ? undefined : { clock: systemClock, command },
      auditLength: options.auditLength ?? AUDIT_LENGTH,
      knowledge: new PartitionKnowledge(clock, events),
      states: this.#state,
      onDenied: this.#checkRights,
      onReady: () => {
        this.#checkRights();
        // A running authority never ends for what it finds: its log and a metric tell.
        if (this.#hasStarted) this.#preflight.check().catch(ignore);
      },
      onNodes: () => {
        this.#preflight.expire();
      },
    });
    const { client } = this.#connections;
    const noAudit = options.auditLength === 0;
    this.#rights = new Rights({ client, keys, user: target.username, noAudit, clock, log });
    this.#preflight = new Preflight({ client, clock, log });
    this.audit = {
      appendDenied: (partition, calls) => appendDenied(this.#connections.calls, partition, calls),
      read: (query) => readAudit(this.#connections.calls, query),
      export: (step) => exportAudit(this.#connections.calls, step),
    };
    this.#report = new HistoryReport(clock, log);
    this.#log = new RedisLog({
      connections: this.#connections,
      leaseMaxMs: options.maxStalenessMs,
      clock,
      report: this.#report,
      pubSub,
      callsFirstMs: options.callsFirstMs,
    });
    this.log = this.#log;
    this.#subscriber = pubSub
      ? createPlainClient(target, { name: "nudges", commandTimeoutMs, credentials })
      : undefined;
    this.#replicaWaits = new ReplicaWaits({
      keys,
      createClient: () =>
        createPlainClient(target, { name: "waits", commandTimeoutMs, credentials }),
    });
    // Without a listener the driver prints errors. It fails as the other connection does.
    this.#subscriber?.on("error", ignore);
    this.sessions = this.#createSessions();
    this.#sweeper = new RevocationSweeper({
      clock: options.clock,
      intervalMs: options.reapIntervalMs ?? 1_000,
      settle: (...step) => this.sessions.settle(...step),
    });
  }

  async start(): Promise<void> {
    this.#subscribe();
    await this.#connections.connect();
    this.#hasStarted = true;
    if (this.#connections.calls.isConnected) {
      await this.#preflight.check();
      if (this.#rights.isDue) await this.#rights.check();
    }
    const { blockers } = this.#preflight;
    if (blockers.length > 0 && this.#options.dangerousRedis !== true) {
      throw new UnsafeRedisError(blockers);
    }
    this.#scheduleReap();
    this.#sweeper.start();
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

  condition(): StoreCondition {
    const { lost, replayed } = this.#report.reassertion;
    const { isBlocking } = this.#rights;
    const failed = new Set(this.#preflight.failures.map(({ check }) => check));
    return {
      eventsLost: lost,
      eventsReasserted: replayed,
      ...this.#connections.condition(),
      unservedMs: this.#log.unservedMs().map((ageMs) => (isBlocking ? Infinity : ageMs)),
      unfitChecks: isBlocking ? [...failed, "permissions"] : [...failed],
    };
  }

  async replicate(revisions: readonly Revision[], withinMs: number): Promise<Replication> {
    return await this.#replicaWaits.reach(revisions, withinMs);
  }

  replacedForMs(): number {
    return this.#preflight.replacedForMs;
  }

  leastWaitMs(): number {
    return this.#connections.calls.outstanding.takeLeastWaitMs();
  }

  now(): number {
    return this.#connections.calls.knowledge.now();
  }

  async measure(): Promise<readonly PartitionSize[]> {
    return await measurePartitions(this.#connections.calls);
  }

  async close(): Promise<void> {
    this.#closed = true;
    for (const reporter of [this.#state, this.#rights, this.#preflight]) reporter.stop();
    this.#reapTimer?.cancel();
    this.#sweeper.stop();
    await Promise.all([
      this.#connections.close(),
      ...[this.#subscriber, this.#replicaWaits.client].map(disconnect),
    ]);
  }

  readonly #checkRights = (): void => {
    this.#rights.check().catch(ignore);
  };

  #createSessions(): SessionStore {
    const { calls: link, revocations } = this.#connections;
    const log = this.#log;
    const { auditRetentionMs = AUDIT_RETENTION_MS } = this.#options;
    return {
      create: (command, isAwaited) => createSession(link, command, isAwaited),
      validate: createValidate(link),
      touch: (partition, uses, tenantIds) => touchSessions(link, { partition, uses, tenantIds }),
      read: (sessionId, precondition, options) =>
        readSession(link, sessionId, { ...options, precondition }),
      hasRequest: (partition, key) => hasRequest(revocations, partition, key),
      keepTicket: (command) => keepTicket(link, command),
      list: (query) => listSessions(link, query),
      find: (query) => findSessions(link, query),
      update: (command) => updateSession(link, command),
      rewrite: (command) => rewriteSession(link, command),
      rotate: (command) => rotateSession(link, command),
      replace: (command) => replaceSession(link, command),
      revoke: (command) =>
        log.withNotification(partitionOf(command.sessionId), () =>
          revokeSession(revocations, command),
        ),
      revokeScope: async (command) => {
        const result = await log.withNotification(command.partition, () =>
          revokeScope(revocations, command),
        );
        if (command.scope.kind !== "subject") this.#sweeper.hurry(command.partition);
        return result;
      },
      revokeDevice: (command) => revokeDevice(link, command),
      settle: (partition, pauseMs) => settleSessions(link, partition, pauseMs),
      reap: (partition, limit) => reapSessions(link, partition, { limit, auditRetentionMs }),
    };
  }

  /** Listens on a connection of its own. If it breaks, notifications are lost, and never an event. */
  #subscribe(): void {
    const subscriber = this.#subscriber;
    if (subscriber === undefined) {
      return;
    }
    subscriber.on("ready", () => {
      subscriber.subscribe(this.#channel).catch((error: unknown) => {
        if (failureReason(error) === "NOPERM") this.#checkRights();
      });
    });
    subscriber.on("message", (_channel: string, partition: string) => {
      this.#log.notify(Number(partition));
    });
    subscriber.connect().catch(ignore);
  }

  #scheduleReap(): void {
    const { clock, reapIntervalMs = 1_000 } = this.#options;
    if (reapIntervalMs === 0 || this.#closed) {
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
    if (this.#connections.client.status === "ready") {
      const { isDue } = this.#preflight;
      if (isDue) await this.#preflight.check();
      if (isDue || this.#rights.isDue) await this.#rights.check();
    }
    await this.#connections.prepare();
    for (let partition = 0; partition < PARTITION_COUNT; partition += 1) {
      // One that cannot be reaped, because its slot is being moved, does not keep the others.
      await reapRound(this.sessions, partition).catch(ignore);
    }
  }
}

function ignore(): void {
  // A failure that shows elsewhere, or that nothing depends on.
}
