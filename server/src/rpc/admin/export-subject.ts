import {
  type ExportedSession,
  type ExportSubjectRequest,
  type ExportSubjectResponse,
  ListAuditEventsRequest,
  Session,
} from "@coatcheck/proto";

import type { Keyring } from "../../session/cipher.ts";
import { millisToTimestamp } from "../../session/codec/convert.ts";
import { parseSessionId } from "../../session/token.ts";
import { decryptSessionData, privateDataOf } from "../../store/codec/encrypted-data.ts";
import { sessionOf } from "../../store/codec/session-codec.ts";
import type { SessionRecord } from "../../store/commands/session-record.ts";
import type { Store } from "../../store/store.ts";
import type { AdmittedCall } from "../pipeline/admitted-call.ts";
import { enforceRules, invalidPageToken } from "../validation/field-rules.ts";
import { EXPORT_SUBJECT_RULES } from "../validation/privacy-rules.ts";
import { anonymousPredecessors } from "./anonymous-predecessors.ts";
import { listAuditEvents } from "./list-audit-events.ts";

/*
 * ExportSubject scans the subject's partition for its sessions, and then reads its audit events. It
 * writes nothing, so checking an erasure with it does not store the subject's name again.
 */

/** The maximum number of scan steps and session reads per page. */
const STEPS_MAX = 64;

/** A page ends after the session that exceeds this size. gRPC clients accept 4 MB by default. */
const PAGE_BYTES = 1_000_000;

const AUDIT_PAGE_SIZE = 500;
const FULL_RECORD = { history: true, privateData: true };

/** A store that returns session data without decrypting it, and the keys. */
interface ExportContext {
  readonly store: Pick<Store, "sessions" | "audit">;
  readonly keyring: Keyring;
}

/** A position in the sessions. */
interface ScanCursor {
  /** Sessions that the scan has found and that no page has returned yet. */
  readonly pending: string[];
  /** The store's cursor. It is empty before the first step, and undefined after the last. */
  after: string | undefined;
}

/** Reads a page of a subject's data. */
export async function exportSubject(
  context: ExportContext,
  request: ExportSubjectRequest,
  call: Pick<AdmittedCall, "check">,
): Promise<ExportSubjectResponse> {
  enforceRules(EXPORT_SUBJECT_RULES, request);
  const { tenantId, subject, pageToken } = request;
  if (!pageToken.startsWith(AUDIT_TOKEN)) return await readSessions(context, request, call);
  const query = ListAuditEventsRequest.create({
    ...{ tenantId, subject, pageSize: AUDIT_PAGE_SIZE },
    pageToken: pageToken.slice(AUDIT_TOKEN.length),
  });
  const { events, nextPageToken } = await listAuditEvents(context.store.audit, query, call);
  return {
    sessions: [],
    auditEvents: events,
    nextPageToken: nextPageToken === "" ? "" : AUDIT_TOKEN + nextPageToken,
  };
}

async function readSessions(
  { store: { sessions: store }, keyring }: ExportContext,
  { tenantId, subject, pageToken }: ExportSubjectRequest,
  call: Pick<AdmittedCall, "check">,
): Promise<ExportSubjectResponse> {
  const cursor = parsePageToken(pageToken);
  const records: SessionRecord[] = [];
  for (let step = 0; step < STEPS_MAX && sizeOf(records) < PAGE_BYTES; step += 1) {
    call.check();
    const sessionId = cursor.pending.shift();
    if (sessionId === undefined) {
      if (cursor.after === undefined) break;
      const found = await store.scanSubject({ tenantId, subject, after: cursor.after });
      cursor.pending.push(...found.sessionIds);
      cursor.after = found.next;
      continue;
    }
    // The id may come from the page token, so the store must check its owner.
    const record = await store.read(sessionId, { tenantIds: [tenantId], subject }, FULL_RECORD);
    if (record === undefined) continue;
    records.push(record);
    for (const anonymousId of await anonymousPredecessors(store, record)) {
      const anonymous = await store.read(anonymousId, undefined, FULL_RECORD);
      if (anonymous !== undefined) records.push(anonymous);
    }
  }
  return {
    sessions: records.map((record) => toExported(keyring, record)),
    auditEvents: [],
    nextPageToken: formatPageToken(cursor),
  };
}

function sizeOf(records: readonly SessionRecord[]): number {
  const versions = records.flatMap((record) => [record, ...(record.history ?? [])]);
  return versions.reduce((sum, { data }) => sum + data.length, 0);
}

function toExported(keyring: Keyring, record: SessionRecord): ExportedSession {
  const { sessionId } = record;
  let unreadable = false;
  function open(stored: Parameters<typeof decryptSessionData>[1]): Buffer {
    const data = decryptSessionData(keyring, stored);
    unreadable ||= data === undefined;
    return data ?? stored.data;
  }
  const session = sessionOf({ ...record, data: open(record) });
  const entries = (record.history ?? []).map(({ version, updatedAtMs, data }) => ({
    version: BigInt(version),
    updatedAt: millisToTimestamp(updatedAtMs),
    attributes: Session.decode(open({ sessionId, data })).attributes,
  }));
  const part = privateDataOf(record);
  const privateAttributeNames = part ? [...Session.decode(open(part)).attributes.keys()] : [];
  const recordedUses = BigInt(record.recordedUses);
  return { session, history: { entries }, recordedUses, privateAttributeNames, unreadable };
}

/** The prefix of the tokens of audit pages. The rest is a token of ListAuditEvents. */
const AUDIT_TOKEN = "a.";
/** A token of a page of sessions: the store's cursor or "end", and then the pending ids. */
const SCAN_TOKEN = /^s\.(end|\d{1,16}-[a-z]?(\d{1,20}))((?:\.\w+)*)$/;
/** Redis returns a small sorted set in one scan, so a token can list a few hundred ids. */
const SCAN_TOKEN_CHARS_MAX = 32_768;

function formatPageToken({ pending, after }: ScanCursor): string {
  const isDone = pending.length === 0 && after === undefined;
  return isDone ? AUDIT_TOKEN : ["s", after ?? "end", ...pending].join(".");
}

function parsePageToken(text: string): ScanCursor {
  if (text === "") return { pending: [], after: "" };
  const match = text.length > SCAN_TOKEN_CHARS_MAX ? null : SCAN_TOKEN.exec(text);
  const [, after, cursor = "0", ids = ""] = match ?? [];
  const pending = ids.split(".").slice(1);
  const isValid =
    BigInt(cursor) < 2n ** 64n && pending.every((id) => parseSessionId(id) !== undefined);
  if (after === undefined || !isValid) {
    throw invalidPageToken();
  }
  return { pending, after: after === "end" ? undefined : after };
}
