import { randomInt } from "node:crypto";

import type { Clock, Timer } from "../../base/clock.ts";
import { randomBase62 } from "../../base/random.ts";
import {
  PARTITION_COUNT,
  partitionAt,
  partitionOf,
  subjectPartition,
} from "../../session/partition.ts";
import type { Revision } from "../../session/revision.ts";
import type { ArchiveBatch, ArchiveStep } from "../archive.ts";
import {
  AUDIT_LENGTH,
  AUDIT_RETENTION_MS,
  type AuditPage,
  type AuditQuery,
  type AuditTrail,
  DENIED_BATCH_MAX,
  type DeniedCall,
  type ExportBatch,
  type ExportStep,
} from "../audit-trail.ts";
import type { CreateCommand, CreateStep } from "../commands/create-session.ts";
import type { SetIncidentCommand, SetIncidentResult } from "../incident.ts";
import { routineShare } from "../memory-order.ts";
import {
  LOG_RETENTION_MS,
  NotificationListeners,
  type PullResult,
  type RevocationLog,
} from "../revocation-log.ts";
import { RevocationSweeper } from "../revocation-sweeper.ts";
import type { SessionStore } from "../session-store.ts";
import type { PartitionStatistics, StatisticsQuery } from "../statistics.ts";
import { createInSteps } from "../steps.ts";
import { StoreFullError, StoreUnavailableError } from "../store-error.ts";
import type { PartitionSize, StoreHealth } from "../store-metrics.ts";
import type { Replication, Store, StoreOptions } from "../store.ts";
import { measurePartition, readStatistics, setIncident } from "./admin.ts";
import { eraseSession, reapSessions, sweepSessions } from "./cleanup.ts";
import { type CreateProgress, createSession } from "./create-session.ts";
import { indexProvider, upsertImportMapping } from "./external-ids.ts";
import { readMoveMarks, registerMigration } from "./move-marks.ts";
import { activeIncident, MemoryPartition } from "./partition/memory-partition.ts";
import {
  findSessions,
  hasRequest,
  listLabeled,
  listSessions,
  readSession,
  scanSubject,
} from "./read-sessions.ts";
import { revokeDevice, revokeScope, revokeSession } from "./revoke-sessions.ts";
import { replaceSession, rotateSession } from "./rotate-session.ts";
import { announceChange, rewriteSession, updateSession } from "./update-session.ts";
import { touchSessions, validateSession } from "./validate-session.ts";

/*
 * An in-process store for local development and for the tests of services that use Coatcheck.
 * Nothing survives a restart.
 *
 * It implements the same contract as the Redis store. `test/store/contract/` runs against both, and
 * any difference is a bug in one of them.
 *
 * Each step completes synchronously, but its result is still returned as a promise, so that no
 * caller comes to rely on synchronous results. Callers must expect any store to become unavailable,
 * although this one does so only after `close`.
 */

export interface MemoryStoreOptions extends StoreOptions {
  readonly clock: Clock;
  /**
   * The maximum number of session records across all partitions, including ended ones that are
   * still retained. At the limit, `create` rejects with `StoreFullError`. At about 1.5 KB per
   * session, the default fits Node's default heap on a machine with 4 GB.
   *
   * @default 1_000_000
   */
  readonly sessionsMax?: number;
  /**
   * The maximum number of idempotency records per partition. Above it, the oldest are dropped
   * before their ten minutes have passed.
   *
   * @default 100_000
   */
  readonly requestsMax?: number;
  /**
   * The interval between reaper rounds, in ms, with ±20 % jitter. 0 disables the reaper. @default
   * 1_000
   */
  readonly reapIntervalMs?: number;
}

/** Operations on the memory store that are only for tests. */
interface MemoryStoreControl {
  /** Simulates a failover by dropping a partition's newest events and starting a new generation. */
  openGeneration(partition: number, change: { readonly lostEvents: number }): void;
  /** Returns the digest of a session's recovery token, which no regular operation exposes. */
  recoveryDigest(sessionId: string): string | undefined;
}

export interface MemoryStore extends Store {
  readonly control: MemoryStoreControl;
}

/** The maximum number of sessions that one reaper round checks in each partition. */
const REAP_BATCH = 500;

/**
 * Creates an empty memory store. It is usable immediately; `start` only starts the reaper and the
 * sweeper.
 */
export function createMemoryStore(options: MemoryStoreOptions): MemoryStore {
  return new InProcessStore(options);
}

class InProcessStore implements MemoryStore {
  readonly kind = "memory";
  readonly mayReuseRevisions = false;
  readonly sessions: SessionStore;
  readonly log: RevocationLog;
  readonly audit: AuditTrail;
  readonly control: MemoryStoreControl;
  readonly #options: Required<
    Omit<MemoryStoreOptions, "meter" | "commandTimeoutMs" | "journalBytesMax" | "keyring">
  >;
  readonly #partitions: readonly MemoryPartition[];
  readonly #deploymentId = randomBase62(22);
  readonly #listeners = new NotificationListeners();
  readonly #notified = new Set<number>();
  #state: "idle" | "running" | "closed" = "idle";
  readonly #sweeper: RevocationSweeper;
  #reapTimer: Timer | undefined;

  constructor(options: MemoryStoreOptions) {
    this.#options = {
      sessionsMax: 1_000_000,
      requestsMax: 100_000,
      reapIntervalMs: 1_000,
      auditLength: AUDIT_LENGTH,
      auditRetentionMs: AUDIT_RETENTION_MS,
      logRetentionMs: LOG_RETENTION_MS,
      ...options,
    };
    const { clock, logRetention, logRetentionMs, requestsMax, maxStalenessMs } = this.#options;
    this.#partitions = Array.from(
      { length: PARTITION_COUNT },
      (_, partition) =>
        new MemoryPartition({
          partition,
          clock,
          leaseMaxMs: maxStalenessMs,
          logRetention,
          logRetentionMs,
          requestsMax,
          audit: this.#options,
          onAppend: (changed) => {
            this.#notify(changed);
          },
        }),
    );
    this.sessions = this.#createSessions();
    this.#sweeper = new RevocationSweeper({
      clock,
      intervalMs: this.#options.reapIntervalMs,
      sweep: (...step) => this.sessions.sweep(...step),
    });
    this.log = this.#createLog();
    this.audit = this.#createAudit();
    this.control = {
      openGeneration: (partition, { lostEvents }) => {
        this.#byIndex(partition).openGeneration(lostEvents);
      },
      recoveryDigest: (sessionId) =>
        this.#bySession(sessionId).records.get(sessionId)?.recoveryDigest,
    };
  }

  async start(): Promise<void> {
    await this.#respond(() => {
      if (this.#state === "idle") {
        this.#state = "running";
        this.#scheduleReap();
        this.#sweeper.start();
      }
    });
  }

  async setIncident(command: SetIncidentCommand): Promise<SetIncidentResult> {
    return await this.#respond(() => setIncident(this.#byIndex(command.partition), command));
  }

  async exportArchive(step: ArchiveStep): Promise<ArchiveBatch | undefined> {
    return await this.#respond(() => exportArchive(this.#byIndex(step.partition), step));
  }

  async readStatistics(query: StatisticsQuery): Promise<PartitionStatistics> {
    return await this.#respond(() => readStatistics(this.#byIndex(query.partition), query));
  }

  async deploymentId(): Promise<string> {
    return await this.#respond(() => this.#deploymentId);
  }

  async replicate(): Promise<Replication> {
    return await Promise.resolve("alone");
  }

  stalePrimaryWindowMs(): number {
    return 0;
  }

  health(): StoreHealth {
    const isConnected = this.#state !== "closed";
    return {
      isConnected,
      openPartitions: isConnected ? PARTITION_COUNT : 0,
      unavailableMs: Array<number>(PARTITION_COUNT).fill(isConnected ? 0 : Infinity),
      outstanding: 0,
      disconnects: 0,
      eventsLost: 0,
      eventsReplayed: 0,
      failedChecks: [],
    };
  }

  takeMinLatencyMs(): number {
    return 0;
  }

  now(): number {
    return Math.min(...this.partitionTimesMs());
  }

  partitionTimesMs(): readonly number[] {
    return this.#partitions.map((partition) => partition.now());
  }

  async measure(): Promise<readonly PartitionSize[]> {
    return await this.#respond(() => this.#partitions.map(measurePartition));
  }

  async close(): Promise<void> {
    this.#state = "closed";
    this.#reapTimer?.cancel();
    this.#sweeper.stop();
    this.#listeners.clear();
    await Promise.resolve();
  }

  #createSessions(): SessionStore {
    return {
      create: (command, isAwaited) =>
        createInSteps<CreateProgress>(
          (progress) => this.#respond(() => this.#create(command, progress)),
          isAwaited,
        ),
      validate: (command) =>
        this.#respond(() => validateSession(this.#bySession(command.sessionId), command)),
      touch: (partition, touches, tenantIds) =>
        this.#respond(() => touchSessions(this.#byIndex(partition), touches, tenantIds)),
      read: (sessionId, precondition, options) =>
        this.#respond(() =>
          readSession(this.#bySession(sessionId), sessionId, { ...options, precondition }),
        ),
      hasRequest: (partition, key) =>
        this.#respond(() => hasRequest(this.#byIndex(partition), key)),
      upsertImportMapping: (command) =>
        this.#respond(() => upsertImportMapping(this.#byIndex(command.partition), command)),
      registerMigration: (command) =>
        this.#respond(() => {
          registerMigration(this.#byIndex(command.partition), command);
        }),
      readMoveMarks: (query) =>
        this.#respond(() => readMoveMarks(this.#byIndex(query.partition), query)),
      indexProvider: (command) =>
        this.#respond(() => indexProvider(this.#byIndex(command.partition), command)),
      list: (query) => this.#respond(() => listSessions(this.#bySubject(query), query)),
      listLabeled: (query) =>
        this.#respond(() => listLabeled(this.#byIndex(query.partition), query)),
      find: (query) => this.#respond(() => findSessions(this.#byIndex(query.partition), query)),
      scanSubject: (query) => this.#respond(() => scanSubject(this.#bySubject(query), query)),
      erase: (sessionId) =>
        this.#respond(() => eraseSession(this.#bySession(sessionId), sessionId)),
      update: (command) =>
        this.#respond(() => updateSession(this.#bySession(command.sessionId), command)),
      announceChange: (command) =>
        this.#respond(() => announceChange(this.#bySubject(command), command)),
      rewrite: (command) =>
        this.#respond(() => rewriteSession(this.#bySession(command.sessionId), command)),
      rotate: (command) =>
        this.#respond(() => rotateSession(this.#bySession(command.sessionId), command)),
      replace: (command) =>
        this.#respond(() => replaceSession(this.#bySession(command.sessionId), command)),
      revoke: (command) =>
        this.#respond(() => revokeSession(this.#bySession(command.sessionId), command)),
      revokeScope: async (command) => {
        const result = await this.#respond(() =>
          revokeScope(this.#byIndex(command.partition), command),
        );
        if (command.scope.kind !== "subject") this.#sweeper.sweepSoon(command.partition);
        return result;
      },
      revokeDevice: (command) =>
        this.#respond(() => revokeDevice(this.#bySubject(command), command)),
      sweep: (partition, pauseMs) =>
        this.#respond(() => sweepSessions(this.#byIndex(partition), pauseMs)),
      reap: (partition, limit) =>
        this.#respond(() => reapSessions(this.#byIndex(partition), limit)),
    };
  }

  #createLog(): RevocationLog {
    const pull: RevocationLog["pull"] = (partition, from, limit) =>
      this.#respond(() => pullRevocations(this.#byIndex(partition), from, limit));
    return {
      pull,
      pullHistory: pull,
      onNotification: (listener) => this.#listeners.add(listener),
    };
  }

  #createAudit(): AuditTrail {
    return {
      appendDenied: (partition, calls) =>
        this.#respond(() => {
          appendDenied(this.#byIndex(partition), calls);
        }),
      read: (query) => this.#respond(() => readAudit(this.#byIndex(query.partition), query)),
      readExpiries: (query) =>
        this.#respond(() => {
          const { audit, log } = this.#byIndex(query.partition);
          return audit.readExpiries(query, log.head.generation);
        }),
      export: (step) => this.#respond(() => exportAudit(this.#byIndex(step.partition), step)),
    };
  }

  #create(command: CreateCommand, progress?: CreateProgress): CreateStep<CreateProgress> {
    const sessions = this.#partitions.reduce((sum, { records }) => sum + records.size, 0);
    const { sessionsMax } = this.#options;
    if (sessions >= (command.subject === "" ? routineShare(sessionsMax) : sessionsMax)) {
      throw new StoreFullError(
        `Cannot create a session: the memory store is full with ${sessions} sessions. Raise ` +
          "memory_sessions_max, or use Redis",
      );
    }
    return createSession(this.#bySession(command.sessionId), command, progress);
  }

  #bySession(sessionId: string): MemoryPartition {
    return this.#byIndex(partitionOf(sessionId));
  }

  #bySubject({ tenantId, subject }: { tenantId: string; subject: string }): MemoryPartition {
    return this.#byIndex(subjectPartition(tenantId, subject));
  }

  #byIndex(partition: number): MemoryPartition {
    return partitionAt(this.#partitions, partition);
  }

  async #respond<T>(work: () => T): Promise<T> {
    if (this.#state === "closed") {
      throw new StoreUnavailableError("Cannot use the memory store: it is closed", "no");
    }
    return await Promise.resolve(work());
  }

  /**
   * Notifies the listeners after the current step has finished, once for all events that it
   * appended.
   */
  #notify(partition: number): void {
    if (this.#listeners.isEmpty || this.#notified.has(partition)) {
      return;
    }
    this.#notified.add(partition);
    queueMicrotask(() => {
      this.#notified.delete(partition);
      this.#listeners.notify(partition);
    });
  }

  #scheduleReap(): void {
    const { clock, reapIntervalMs } = this.#options;
    if (reapIntervalMs === 0) {
      return;
    }
    const jitter = (randomInt(400) - 200) / 1_000;
    this.#reapTimer = clock.setTimer(reapIntervalMs * (1 + jitter), () => {
      for (const partition of this.#partitions) {
        reapSessions(partition, REAP_BATCH);
        // Entries can become due faster than one batch per round, and dropping them is cheap.
        partition.audit.trim(partition.now(), AUDIT_LENGTH);
      }
      this.#scheduleReap();
    });
  }
}

/** Appends denied calls to the audit trail, at most `DENIED_BATCH_MAX` of them. */
function appendDenied(partition: MemoryPartition, calls: readonly DeniedCall[]): void {
  for (const call of calls.slice(0, DENIED_BATCH_MAX)) {
    partition.audit.append("denied", call, partition.now());
  }
}

/** Reads entries of the audit trail, newest first. */
function readAudit(partition: MemoryPartition, query: AuditQuery): AuditPage {
  return partition.audit.read(query);
}

/** Returns the oldest audit entries that have not been exported yet. */
function exportAudit(partition: MemoryPartition, step: ExportStep): ExportBatch | undefined {
  return partition.audit.export(step, partition.now());
}

/** Returns the next batch of ended sessions to write to the archive, oldest first. */
function exportArchive(partition: MemoryPartition, step: ArchiveStep): ArchiveBatch | undefined {
  return partition.archive.step(step, partition.now());
}

/** Reads the events after a position, together with the current head and incident mode. */
function pullRevocations(
  partition: MemoryPartition,
  from: Revision | undefined,
  limit: number,
): PullResult {
  return {
    ...partition.log.pull(from, limit),
    incident: activeIncident(partition.incident, partition.now()),
  };
}
