import { ARCHIVE_WAIT_MS_MAX, type ArchiveBatch, type ArchiveStep } from "../archive.ts";
import {
  AUDIT_READ_MAX,
  AUDIT_SCAN_MAX,
  type AuditEntry,
  type AuditOffset,
  type AuditPage,
  type AuditQuery,
  type AuditTrail,
  decodeOffset,
  DENIED_BATCH_MAX,
  type DeniedCall,
  encodeOffset,
  type ExpiryQuery,
  type ExpiryRead,
  type ExportBatch,
  type ExportStep,
  ORDERS_PER_MS,
} from "../audit-trail.ts";
import type { ScriptRunner } from "./connection/script-runner.ts";
import { decodeRecord, parseEntity, parseReason } from "./scripts/decode-session.ts";
import { decodeRevision, readJsonFields, ReplyList, toNumber } from "./scripts/reply.ts";

const FIRST_OFFSET = { atMs: 0, order: 0 };

/** The length of the chain hash that precedes an entry's fields. */
const CHAIN_LENGTH = 40;

/** Returns the audit trail whose scripts run on one connection. */
export function createAuditTrail(runner: ScriptRunner): AuditTrail {
  return {
    appendDenied: (partition, calls) => appendDenied(runner, partition, calls),
    read: (query) => readAudit(runner, query),
    readExpiries: (query) => readExpiries(runner, query),
    export: (step) => exportAudit(runner, step),
  };
}

/** Reads entries of the audit trail, newest first. */
async function readAudit(runner: ScriptRunner, query: AuditQuery): Promise<AuditPage> {
  const {
    partition,
    stream,
    before,
    limit,
    scanLimit = AUDIT_SCAN_MAX,
    sinceMs = 0,
    filter,
  } = query;
  const reply = await runner.run("read_audit", {
    partition,
    attempt: "read the audit trail",
    keys: [runner.keys.head(partition)],
    args: [
      JSON.stringify({
        trail: stream,
        before: before && encodeOffset({ ...before, order: Math.min(before.order, ORDERS_PER_MS) }),
        legacy_before: before && toLegacyId(before),
        since: encodeOffset({ atMs: sinceMs, order: 0 }),
        limit: Math.min(Math.max(limit, 1), AUDIT_READ_MAX),
        look: Math.min(Math.max(scanLimit, 1), AUDIT_SCAN_MAX),
        // An empty filter value matches everything, so it is omitted from the JSON.
        tenant: filter?.tenantId === "" ? undefined : filter?.tenantId,
        subject: filter?.subject === "" ? undefined : filter?.subject,
        session: filter?.sessionId === "" ? undefined : filter?.sessionId,
      }),
    ],
  });
  const list = new ReplyList(reply);
  const through = list.optionalText(1);
  return {
    scanned: list.number(0),
    entries: decodeEntries(partition, list),
    through: through === undefined ? undefined : parseOffset(through),
  };
}

/** Reads the expiries after an offset, oldest first. */
async function readExpiries(
  runner: ScriptRunner,
  { partition, after, limit }: ExpiryQuery,
): Promise<ExpiryRead> {
  const reply = await runner.run("read_expiries", {
    partition,
    attempt: "read the expiries",
    keys: [runner.keys.head(partition)],
    args: [JSON.stringify({ after, limit })],
  });
  const list = new ReplyList(reply);
  const [numbers, owners] = [list.list(0), list.list(1)];
  return {
    generation: numbers.number(0),
    after: numbers.number(1),
    passed: numbers.number(2),
    untraced: numbers.number(3),
    evictedOwners: Array.from({ length: owners.length }, (_, index) => owners.text(index)),
    entries: decodeEntries(partition, list),
  };
}

/** Returns the oldest audit entries that have not been exported yet. */
async function exportAudit(
  runner: ScriptRunner,
  { partition, stream, exporter, claimMs, limit, written }: ExportStep,
): Promise<ExportBatch | undefined> {
  const offset = written?.offset ?? FIRST_OFFSET;
  const isLegacy = offset.order >= ORDERS_PER_MS;
  const reply = await runner.run("export_audit", {
    partition,
    attempt: "export the audit trail",
    keys: [runner.keys.head(partition)],
    args: [
      JSON.stringify({
        trail: stream,
        exporter,
        claim: claimMs,
        limit: Math.min(Math.max(limit, 1), AUDIT_READ_MAX),
        written: written && encodeOffset(isLegacy ? FIRST_OFFSET : offset),
        legacy_written: isLegacy ? toLegacyId(offset) : undefined,
        told: written?.missed,
      }),
    ],
  });
  if (reply === null) {
    return undefined;
  }
  const list = new ReplyList(reply);
  const entries = decodeEntries(partition, list);
  return {
    entries,
    missed: list.number(1),
    mark: { offset: entries.at(-1)?.offset, missed: list.number(0) },
  };
}

/**
 * Parses an offset in a reply. A legacy entry (`lua/lib/legacy_trail.lua`) has a stream id instead.
 * Its order starts at `ORDERS_PER_MS`, so it never collides with a current entry of that instant.
 */
function parseOffset(text: string): AuditOffset {
  const [first = "", sequence] = text.split("-");
  return sequence === undefined
    ? decodeOffset(toNumber(first))
    : { atMs: toNumber(first), order: ORDERS_PER_MS + toNumber(sequence) };
}

/** Returns the lowest stream id that is not before the offset. */
function toLegacyId({ atMs, order }: AuditOffset): string {
  return `${atMs}-${Math.max(0, order - ORDERS_PER_MS)}`;
}

/** Decodes the offsets and entries that follow the first two items of a reply. */
function decodeEntries(partition: number, list: ReplyList): readonly AuditEntry[] {
  const count = (list.length - 2) / 2;
  return Array.from({ length: count }, (_, index) =>
    decodeEntry(partition, parseOffset(list.text(2 + 2 * index)), list.text(3 + 2 * index)),
  );
}

function decodeEntry(partition: number, offset: AuditOffset, entry: string): AuditEntry {
  const fields = readJsonFields(entry.slice(CHAIN_LENGTH));
  const revision = fields.get("rev");
  return {
    offset,
    eventId: fields.get("id") ?? "",
    method: fields.get("method") ?? "",
    caller: fields.get("caller") ?? "",
    origin: fields.get("origin"),
    tenantId: fields.get("tenant") ?? "",
    subject: fields.get("subject") ?? "",
    sessionId: fields.get("session") ?? "",
    reason: parseReason(fields.get("reason")),
    initiatingEntity: parseEntity(fields.get("entity")),
    reasonAdmin: fields.get("admin") ?? "",
    revision: revision === undefined ? undefined : decodeRevision(partition, revision),
    statusCode: Number(fields.get("status") ?? 0),
  };
}

/** Writes denied calls to the audit trail. */
async function appendDenied(
  runner: ScriptRunner,
  partition: number,
  calls: readonly DeniedCall[],
): Promise<void> {
  await runner.run("append_denied", {
    partition,
    attempt: "write denied calls to the audit trail",
    keys: [runner.keys.head(partition)],
    args: [
      JSON.stringify({
        max: runner.auditLength,
        calls: calls.slice(0, DENIED_BATCH_MAX).map((call) => ({
          id: call.eventId,
          method: call.method,
          caller: call.caller,
          tenant: call.tenantId,
          session: call.sessionId,
          admin: call.reasonAdmin,
          status: String(call.statusCode),
        })),
      }),
    ],
  });
}

/** Returns the ended sessions that have waited longest to be archived. */
export async function exportArchive(
  runner: ScriptRunner,
  { partition, exporter, claimMs, limit, waitingMax, written }: ArchiveStep,
): Promise<ArchiveBatch | undefined> {
  const command = {
    exporter,
    claim: claimMs,
    limit,
    max: waitingMax,
    keep: ARCHIVE_WAIT_MS_MAX,
    written: written?.records.map(({ sessionId }) => sessionId) ?? [],
    told: written?.missed ?? 0,
  };
  const reply = await runner.run("export_archive", {
    partition,
    attempt: "export the archive",
    keys: [runner.keys.head(partition)],
    args: [JSON.stringify(command)],
  });
  if (reply === null) return undefined;
  const list = new ReplyList(reply);
  const records = Array.from({ length: (list.length - 1) / 2 }, (_, index) =>
    decodeRecord(list.text(1 + 2 * index), list.bytes(2 + 2 * index)),
  );
  return { records, missed: list.number(0) };
}
