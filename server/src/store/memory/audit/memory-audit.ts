import { countLeading } from "../../../base/binary-search.ts";
import {
  AUDIT_READ_MAX,
  AUDIT_SCAN_MAX,
  AUDIT_STREAMS,
  type AuditEntry,
  type AuditFilter,
  type AuditLimits,
  type AuditOffset,
  type AuditPage,
  type AuditQuery,
  type AuditStream,
  decodeOffset,
  encodeOffset,
  EVICTED_OWNERS_MAX,
  type ExpiryQuery,
  type ExpiryRead,
  type ExportBatch,
  type ExportStep,
  isRoutine,
  ownerOf,
  ROUTINE_STREAMS,
} from "../../audit-trail.ts";
import type { AuditOrigin } from "../../commands/common.ts";
import type { AuditSize } from "../../store-metrics.ts";
import { AuditExport } from "./audit-export.ts";
import { AuditShares } from "./audit-shares.ts";

/** An audit entry that has no offset yet. Omitted fields get empty values. */
export type NewAuditEntry = Partial<Omit<AuditEntry, "offset">> & AuditOrigin;

/** An audit entry with its owner's key, which is cached because computing it needs a hash. */
interface StoredEntry {
  readonly owner: string;
  readonly entry: AuditEntry;
}

/** The audit trail of one partition: a bounded list for each stream, oldest first. */
export class MemoryAudit {
  readonly #streams = forEachStream((): StoredEntry[] => []);
  readonly #shares = forEachStream(() => new AuditShares());
  readonly #exports = forEachStream(() => new AuditExport());
  readonly #evicted = forEachStream(() => 0);
  readonly #limits: AuditLimits;
  /** The newest offset of each stream and its routine stream. */
  readonly #newest = { audit: 0, denied: 0, expired: 0 };
  /** The number of all expiries, and the number of their removed entries. */
  readonly #expiries = { total: 0, traced: 0 };
  /** The offset of each owner's latest removed expiry. */
  readonly #evictedOwners = new Map<string, number>();

  constructor(limits: AuditLimits) {
    this.#limits = limits;
  }

  /**
   * Appends an entry, at an offset after that of the previous entry. If the stream is full, it
   * first evicts the oldest entry of the owner that `AuditShares` selects.
   */
  append(kind: "audit" | "denied" | "expired", entry: NewAuditEntry, nowMs: number): void {
    if (kind === "expired") this.#expiries.total += 1;
    if (this.#limits.auditLength === 0) return;
    const offset = Math.max(
      encodeOffset({ atMs: Math.floor(nowMs), order: 0 }),
      this.#newest[kind] + 1,
    );
    const added = { ...EMPTY, ...entry, offset: decodeOffset(offset) };
    const stream = kind !== "denied" && isRoutine(added) ? ROUTINE_STREAMS[kind] : kind;
    const entries = this.#streams[stream];
    if (entries.length >= this.#limits.auditLength) {
      const owner = this.#shares[stream].largestOwner;
      const position = entries.findIndex((stored) => stored.owner === owner);
      this.#remove(stream, position, 1);
      this.#evicted[stream] += 1;
    }
    entries.push({ owner: ownerOf(added), entry: added });
    this.#shares[stream].count(added, 1);
    this.#newest[kind] = offset;
  }

  /** Reads entries that match, newest first. */
  read({ stream, before, limit, ...query }: Omit<AuditQuery, "partition">): AuditPage {
    const entries = this.#streams[stream];
    const end = before === undefined ? entries.length : countBefore(entries, before);
    const since = countBefore(entries, { atMs: query.sinceMs ?? 0, order: 0 });
    const scanLimit = Math.min(Math.max(query.scanLimit ?? AUDIT_SCAN_MAX, 1), AUDIT_SCAN_MAX);
    const scanned = entries
      .slice(Math.max(since, end - scanLimit), Math.max(since, end))
      .map(({ entry }) => entry)
      .reverse();
    const count = Math.min(Math.max(limit, 1), AUDIT_READ_MAX);
    const found = scanned.filter((entry) => matches(entry, query.filter)).slice(0, count);
    const last = found.length === count ? found.at(-1) : undefined;
    return last === undefined
      ? {
          entries: found,
          through: scanned.length === scanLimit ? scanned.at(-1)?.offset : undefined,
          scanned: scanned.length,
        }
      : { entries: found, through: last.offset, scanned: scanned.indexOf(last) + 1 };
  }

  /** Reads the expiries after an offset, oldest first. */
  readExpiries(query: ExpiryQuery, generation: number): ExpiryRead {
    const { total, traced } = this.#expiries;
    const after = Math.min(query.after ?? this.#newest.expired, this.#newest.expired);
    const found: AuditEntry[] = [];
    let [passed, untraced] = [total, total - traced];
    for (const entries of [this.#streams.expired, this.#streams.routine_expired]) {
      const first = countBefore(entries, decodeOffset(after + 1));
      found.push(...entries.slice(first, first + query.limit).map(({ entry }) => entry));
      passed -= entries.length - first;
      untraced -= entries.length;
    }
    found.sort((one, other) => encodeOffset(one.offset) - encodeOffset(other.offset));
    return {
      ...{ generation, after, passed, untraced },
      entries: found.slice(0, query.limit),
      evictedOwners: [...this.#evictedOwners].flatMap(([owner, at]) => (at > after ? [owner] : [])),
    };
  }

  /** Returns the entries that have not been exported yet, oldest first. */
  export(step: ExportStep, nowMs: number): ExportBatch | undefined {
    const entries = this.#streams[step.stream];
    return this.#exports[step.stream].step(step, nowMs, (after) => {
      const first = countBefore(entries, decodeOffset(after + 1));
      return entries.slice(first, first + step.limit).map(({ entry }) => entry);
    });
  }

  /** Returns a stream's size, the age of its oldest entry, and its evicted and missed counts. */
  measure(stream: AuditStream, nowMs: number): AuditSize {
    const entries = this.#streams[stream];
    const oldest = entries[0]?.entry.offset.atMs;
    return {
      stream,
      entries: entries.length,
      oldestAgeMs: oldest === undefined ? 0 : Math.max(0, nowMs - oldest),
      evicted: this.#evicted[stream],
      missed: this.#exports[stream].missed,
    };
  }

  /**
   * Drops at most `limit` entries per stream that are older than the retention period. Returns the
   * largest number dropped from one stream.
   */
  trim(nowMs: number, limit: number): number {
    const oldest = { atMs: nowMs - this.#limits.auditRetentionMs, order: 0 };
    const dropped = AUDIT_STREAMS.map((stream) => {
      const expired = Math.min(limit, countBefore(this.#streams[stream], oldest));
      this.#remove(stream, 0, expired);
      return expired;
    });
    if (this.#streams.expired.length + this.#streams.routine_expired.length === 0) {
      this.#expiries.traced = 0;
      this.#evictedOwners.clear();
    }
    return Math.max(...dropped);
  }

  #remove(stream: AuditStream, position: number, count: number): void {
    for (const { owner, entry } of this.#streams[stream].splice(position, count)) {
      this.#shares[stream].count(entry, -1);
      this.#exports[stream].recordDrop(
        entry,
        stream.startsWith("routine") && this.#exports.audit.hasRun,
      );
      if (stream.endsWith("expired")) this.#traceEviction(owner, encodeOffset(entry.offset));
    }
  }

  #traceEviction(owner: string, offset: number): void {
    const owners = this.#evictedOwners.set(owner, offset);
    this.#expiries.traced += 1;
    if (owners.size <= EVICTED_OWNERS_MAX) return;
    const [oldest] = [...owners].reduce((one, other) => (other[1] < one[1] ? other : one));
    owners.delete(oldest);
  }
}

function forEachStream<Value>(make: () => Value): Record<AuditStream, Value> {
  return {
    audit: make(),
    denied: make(),
    expired: make(),
    routine: make(),
    routine_expired: make(),
  };
}

const EMPTY: Omit<AuditEntry, "offset"> = {
  eventId: "",
  method: "",
  caller: "",
  tenantId: "",
  subject: "",
  sessionId: "",
  reason: "unspecified",
  initiatingEntity: "unspecified",
  reasonAdmin: "",
  revision: undefined,
  statusCode: 0,
};

function matches(entry: AuditEntry, filter: AuditFilter | undefined): boolean {
  return (
    filter === undefined ||
    ((filter.tenantId === "" || entry.tenantId === filter.tenantId) &&
      (filter.subject === "" || entry.subject === filter.subject) &&
      (filter.sessionId === "" || entry.sessionId === filter.sessionId))
  );
}

function countBefore(entries: readonly StoredEntry[], before: AuditOffset): number {
  return countLeading(entries, ({ entry }) => encodeOffset(entry.offset) < encodeOffset(before));
}
