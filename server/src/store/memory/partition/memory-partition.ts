import type { Clock } from "../../../base/clock.ts";
import type { SessionEnd } from "../../../session/outcome.ts";
import type { Revision } from "../../../session/revision.ts";
import { findExpiry, nextDeadlineMs } from "../../../session/rules/liveness.ts";
import { findToken } from "../../../session/rules/token-slots.ts";
import type { AuditLimits } from "../../audit-trail.ts";
import type { AuditOrigin } from "../../commands/common.ts";
import type { SessionRecord } from "../../commands/session-record.ts";
import type { AnnounceCommand } from "../../commands/update-session.ts";
import type { IncidentMode } from "../../incident.ts";
import { TimeFloor } from "../../time-floor.ts";
import { MemoryArchive } from "../audit/memory-archive.ts";
import { MemoryAudit, type NewAuditEntry } from "../audit/memory-audit.ts";
import { CutoffTable } from "./cutoff-table.ts";
import { ExpiringMap } from "./expiring-map.ts";
import { IdempotencyRecords } from "./idempotency-records.ts";
import { ImportMappings } from "./import-mappings.ts";
import { MemoryLog, type NewEvent } from "./memory-log.ts";
import {
  type MemoryRecord,
  type RecordedEnd,
  retainedUntilMs,
  toSessionRecord,
  type Verdict,
} from "./memory-record.ts";
import { MemoryStatistics } from "./memory-statistics.ts";
import { MoveMarkTable } from "./move-marks.ts";
import { ReapQueue } from "./reap-queue.ts";
import { LabelIndex, SubjectIndex } from "./session-index.ts";
import { TenantCounts } from "./tenant-counts.ts";

interface PartitionOptions {
  readonly partition: number;
  readonly clock: Clock;
  readonly leaseMaxMs: number;
  readonly logRetention: number;
  readonly logRetentionMs: number;
  readonly requestsMax: number;
  readonly audit: AuditLimits;
  /** Called after every append. */
  readonly onAppend: (partition: number) => void;
}

/**
 * The state of a sweep over all sessions. `needsRerun` is true if another cutoff arrived after the
 * sweep began.
 */
interface PendingSweep {
  readonly walk: Iterator<MemoryRecord>;
  readonly isStarted: boolean;
  readonly needsRerun: boolean;
}

/**
 * The details of a revocation, with its event id and the id of any session that replaces the
 * revoked one.
 */
interface Revocation {
  readonly end: SessionEnd;
  readonly eventId: string;
  readonly successorId?: string;
  readonly audit: AuditOrigin | undefined;
  readonly reasonAdmin?: string;
}

/**
 * The data of one partition, with the methods that maintain three invariants. A revocation is never
 * recorded without its event. A session leaves its subject's index only when it has ended or is
 * deleted. A subject's cutoff is dropped only when its index becomes empty.
 *
 * The store's operations are separate functions in the parent folder. Each is synchronous, and
 * therefore atomic within the process.
 */
export class MemoryPartition {
  readonly partition: number;
  readonly log: MemoryLog;
  readonly audit: MemoryAudit;
  readonly requests: IdempotencyRecords;
  readonly cutoffs = new CutoffTable();
  readonly importMappings = new ImportMappings();
  readonly moveMarks = new MoveMarkTable();
  /** For each provider index, the provider's time of each session's login, by session id. */
  readonly providerLogins = new ExpiringMap<Map<string, number>>();
  /** For each provider index, the provider's time of the latest logout. */
  readonly providerLogouts = new ExpiringMap<number>();
  /** The twin of `lua/lib/change_order.lua`, by `<session id or subject> <attribute key>`. */
  readonly changeOrders = new ExpiringMap<number>();
  readonly records = new Map<string, MemoryRecord>();
  readonly labels = new LabelIndex();
  readonly reapQueue = new ReapQueue();
  readonly counts = new TenantCounts();
  readonly statistics = new MemoryStatistics(this.counts);
  readonly archive = new MemoryArchive();
  readonly leaseMaxMs: number;
  /** The longest absolute timeout plus recovery window of any session created here, in ms. */
  lifetimeMaxMs = 0;
  /**
   * The sweep that marks the sessions covered by a cutoff as revoked, or undefined if none is
   * pending.
   */
  pendingSweep: PendingSweep | undefined;
  /** The most recently set incident mode. */
  incident: IncidentState = { mode: undefined, rank: 0 };
  readonly #indexes = new Map<string, SubjectIndex>();
  readonly #clock: Clock;
  readonly #onAppend: (partition: number) => void;
  readonly #floor = new TimeFloor();
  #created = 0;

  constructor(options: PartitionOptions) {
    const { partition, clock } = options;
    this.partition = partition;
    this.leaseMaxMs = options.leaseMaxMs;
    this.requests = new IdempotencyRecords(options.requestsMax);
    this.#clock = clock;
    this.#onAppend = options.onAppend;
    const generation = Math.floor(clock.wallMs() * 1_000);
    this.audit = new MemoryAudit(options.audit);
    this.log = new MemoryLog({ partition, generation, sequence: 0 }, options);
  }

  /** Reads the partition's time: the wall clock, except that it never goes back (R6). */
  now(): number {
    // In the other order, a pause between the two readings would put the floor ahead of real time.
    const wallMs = this.#clock.wallMs();
    const monotonicMs = this.#clock.monotonicMs();
    const nowMs = Math.max(wallMs, this.#floor.at(monotonicMs));
    this.#floor.raise(nowMs, monotonicMs);
    return nowMs;
  }

  /** How far the partition's time is ahead of the machine's clock, in ms. */
  get aheadMs(): number {
    return this.now() - this.#clock.wallMs();
  }

  /** Opens a new generation of the log, later than any before. */
  openGeneration(lostEvents: number): void {
    const microseconds = Math.floor(this.now() * 1_000);
    this.log.fork(Math.max(this.log.head.generation + 1, microseconds), lostEvents);
    this.#onAppend(this.partition);
  }

  /** Writes a change to the audit trail, unless `origin` is undefined. */
  appendAudit(
    origin: AuditOrigin | undefined,
    entry: Omit<NewAuditEntry, keyof AuditOrigin>,
    nowMs: number,
  ): void {
    if (origin !== undefined) {
      this.audit.append("audit", { ...origin, ...entry }, nowMs);
    }
  }

  /**
   * Determines whether a session is live, or else how it ended. A revocation takes precedence over
   * an expiry.
   */
  statusOf(record: MemoryRecord, nowMs: number): Verdict {
    if (record.ended !== undefined) {
      return { kind: "dead", ...record.ended };
    }
    const cutoff = this.cutoffs.find(record, record);
    if (cutoff !== undefined) {
      const { end, revision } = cutoff;
      return { kind: "dead", outcome: outcomeOf(end), end, revision, successorId: undefined };
    }
    const expiry = findExpiry(record, nowMs);
    return expiry === undefined
      ? { kind: "live" }
      : { kind: "dead", ...expiry, revision: undefined, successorId: undefined };
  }

  /** True if the session is live and the token is current or within its grace period. */
  isUsable(record: MemoryRecord | undefined, tokenDigest: string, nowMs: number): boolean {
    if (record === undefined || this.statusOf(record, nowMs).kind === "dead") {
      return false;
    }
    const { kind } = findToken(record.tokens, tokenDigest, nowMs);
    return kind === "current" || kind === "previous";
  }

  snapshot(record: MemoryRecord, nowMs: number): SessionRecord {
    return toSessionRecord(record, this.statusOf(record, nowMs), nowMs);
  }

  /** Appends an event and notifies the listeners. */
  append(event: NewEvent): Revision {
    const revision = this.log.append(event);
    this.#onAppend(this.partition);
    return revision;
  }

  /** Appends a `changed` event, which makes caches revalidate the session. */
  appendChanged(
    record: Pick<MemoryRecord, "sessionId" | "tenantId">,
    change: Pick<NewEvent, "eventId" | "trigger" | "atMs" | "isSubjectWide">,
  ): Revision {
    return this.append({
      ...change,
      kind: "changed",
      target: { kind: "session", sessionId: record.sessionId },
      cutoff: false,
      tenantId: record.tenantId,
      reason: "unspecified",
      initiatingEntity: "unspecified",
    });
  }

  /** Appends a `changed` event, which makes caches revalidate all sessions of the subject. */
  appendChangedSubject(
    { tenantId, subject, eventId }: AnnounceCommand,
    atMs: number,
    more?: Pick<NewEvent, "isSubjectWide" | "deviceDigest">,
  ): Revision {
    return this.append({
      ...more,
      eventId,
      kind: "changed",
      trigger: undefined,
      target: { kind: "subject", subject, except: [] },
      cutoff: false,
      tenantId,
      reason: "unspecified",
      initiatingEntity: "unspecified",
      atMs,
    });
  }

  /** Adds a new session to the records, its subject's index and the reaper's queue. */
  add(record: MemoryRecord): void {
    this.records.set(record.sessionId, record);
    this.labels.add(record);
    this.counts.add(record.tenantKey);
    this.statistics.countCreation(record, this.now());
    this.reindex(record, record.indexedFrom);
    this.lifetimeMaxMs = Math.max(
      this.lifetimeMaxMs,
      record.policy.absoluteTimeoutMs + record.policy.recoveryWindowMs,
    );
    this.schedule(record, nextDeadlineMs(record));
  }

  /**
   * Revokes one session: appends the event, marks the record as ended, and removes it from the
   * subject's index.
   */
  revoke(record: MemoryRecord, { end, eventId, successorId, ...details }: Revocation): Revision {
    const revision = this.append({
      eventId,
      kind: "revoked",
      trigger: undefined,
      target: { kind: "session", sessionId: record.sessionId },
      cutoff: false,
      tenantId: record.tenantId,
      reason: end.reason,
      initiatingEntity: end.initiatingEntity,
      atMs: end.atMs,
    });
    const entry = {
      eventId,
      ...ownerOf(record),
      reason: end.reason,
      initiatingEntity: end.initiatingEntity,
      reasonAdmin: details.reasonAdmin ?? "",
      revision,
    };
    this.appendAudit(details.audit, entry, end.atMs);
    this.markEnded(record, { outcome: outcomeOf(end), end, revision, successorId });
    return revision;
  }

  /**
   * Marks a record as ended and removes it from the subject's index. It appends no event, because a
   * revocation already has one and an expiry needs none.
   */
  markEnded(record: MemoryRecord, ended: RecordedEnd): void {
    if (record.ended === undefined) this.#recordEnd(record, ended);
    record.ended = ended;
    this.unindex(record);
    this.schedule(record, retainedUntilMs(record, ended));
  }

  /** Deletes a record that is already marked as ended. */
  delete(record: MemoryRecord): void {
    this.records.delete(record.sessionId);
    this.labels.remove(record);
    this.reapQueue.delete(record.sessionId);
    this.unindex(record);
  }

  /** Returns the next number in the partition's sequence of created sessions and subject changes. */
  nextNumber(): number {
    this.#created += 1;
    return this.#created;
  }

  /**
   * Removes a session from its subject's index. If the index becomes empty, the subject's cutoff is
   * dropped too.
   */
  unindex(record: MemoryRecord): void {
    const index = this.indexOf(record.subjectKey);
    if (record.subjectKey === undefined || index === undefined) {
      return;
    }
    index.remove(record);
    if (index.size === 0) {
      this.#indexes.delete(record.subjectKey);
      this.cutoffs.dropSubject(record.subjectKey);
    }
  }

  /** Moves a session to a later position in its subject's index, or adds it back to the index. */
  reindex(record: MemoryRecord, indexedFrom: number): void {
    if (record.subjectKey === undefined) return;
    const index = this.#indexes.get(record.subjectKey) ?? new SubjectIndex();
    index.remove(record);
    record.indexedFrom = indexedFrom;
    index.add(record);
    this.#indexes.set(record.subjectKey, index);
  }

  /** Returns the index of a subject's sessions, or undefined if the subject has none. */
  indexOf(subjectKey: string | undefined): SubjectIndex | undefined {
    return subjectKey === undefined ? undefined : this.#indexes.get(subjectKey);
  }

  /**
   * Updates the counts, statistics and archive when a session first ends, and audits an expiry. It
   * does not run again if an expired session is revoked later.
   */
  #recordEnd(record: MemoryRecord, ended: RecordedEnd): void {
    const nowMs = this.now();
    this.counts.remove(record.tenantKey, this.cutoffs.isEndedByTenantCutoff(record, record));
    this.statistics.countEnd(record, ended, nowMs);
    this.archive.add(
      toSessionRecord(record, { ...ended, kind: "dead" }, nowMs),
      record.subject === "",
    );
    if (ended.revision !== undefined) return;
    const reasonAdmin = ended.outcome === "expired-idle" ? "EXPIRED_IDLE" : "EXPIRED_ABSOLUTE";
    const entry = { eventId: `${record.sessionId}.expiry`, ...ownerOf(record), reasonAdmin };
    this.audit.append("expired", { method: "expiry", caller: "", ...entry }, nowMs);
  }

  /** Sets the time at which the reaper next checks a session. */
  schedule(record: MemoryRecord, atMs: number): void {
    this.reapQueue.set(record.sessionId, atMs);
  }
}

/** The fields of an audit entry that name a session. */
export function ownerOf({
  tenantId,
  subject,
  sessionId,
}: MemoryRecord): Pick<NewAuditEntry, "tenantId" | "subject" | "sessionId"> {
  return { tenantId, subject, sessionId };
}

/**
 * Returns the validation outcome of a revoked session, which is `rotated` if another session
 * replaced it.
 */
function outcomeOf({ reason }: SessionEnd): "rotated" | "revoked" {
  return reason === "replaced" ? "rotated" : "revoked";
}

/**
 * A partition's stored incident mode, which may have expired, and the rank of the call that set it.
 * The rank orders concurrent calls.
 */
interface IncidentState {
  readonly mode: (Omit<IncidentMode, "leftMs"> & { readonly endsAtMs: number }) | undefined;
  readonly rank: number;
}

/** Returns the incident mode that is in effect at `nowMs`, or undefined if there is none. */
export function activeIncident({ mode }: IncidentState, nowMs: number): IncidentMode | undefined {
  if (mode === undefined || mode.endsAtMs <= nowMs) return undefined;
  const { endsAtMs, ...settings } = mode;
  return { ...settings, leftMs: endsAtMs - nowMs };
}
