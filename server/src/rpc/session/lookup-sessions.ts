import { type LookupSessionsRequest, type LookupSessionsResponse, Session } from "@coatcheck/proto";

import { exchangeMapping, VOID_MAPPING } from "../../session/foreign-id.ts";
import { labelDigest, PARTITION_COUNT } from "../../session/partition.ts";
import { sessionOf } from "../../store/codec/session-codec.ts";
import type { LabelQuery, ListCursor } from "../../store/commands/read-sessions.ts";
import type { SessionRecord } from "../../store/commands/session-record.ts";
import type { SessionStore } from "../../store/session-store.ts";
import { fitPage } from "../../store/steps.ts";
import type { AdmittedCall } from "../pipeline/admitted-call.ts";
import { enforceRules } from "../validation/field-rules.ts";
import { LOOKUP_RULES } from "../validation/session-rules.ts";
import type { SessionContext } from "./session-context.ts";

/*
 * A label's index entry is in its session's partition, so that the creation writes it atomically
 * and without another round trip. A lookup is much rarer, and reads all partitions.
 */

/** The maximum number of sessions in a response. */
const LOOKUP_SESSIONS_MAX = 100;
/** The maximum number of index entries that a lookup reads in one partition. */
const LOOKUP_SCAN_MAX = 500;
const PAGE_SIZE = 25;

/** The sessions that a lookup has found so far. */
class Matches {
  readonly #live = new Map<string, SessionRecord>();
  readonly #ended = new Map<string, SessionRecord>();
  /** True if a live session may be missing. */
  isTruncated = false;

  add(record: SessionRecord): void {
    const { sessionId, state } = record;
    if (this.#live.has(sessionId) || this.#ended.has(sessionId)) return;
    const records = state === "active" ? this.#live : this.#ended;
    if (records.size < LOOKUP_SESSIONS_MAX) records.set(sessionId, record);
    else if (state === "active") this.isTruncated = true;
  }

  /** Returns the live sessions and then the ended ones, each newest first. */
  result(): Pick<LookupSessionsResponse, "sessions" | "truncated"> {
    const all = [this.#live, this.#ended]
      .flatMap((records) => [...records.values()].sort((a, b) => b.createdAtMs - a.createdAtMs))
      .slice(0, LOOKUP_SESSIONS_MAX);
    const sessions = fitPage(all).map(sessionOf);
    return { sessions, truncated: this.isTruncated || sessions.length < this.#live.size };
  }
}

/** Finds the sessions that have a label, or that were imported under it. Writes nothing. */
export async function lookupSessions(
  { store }: SessionContext,
  request: LookupSessionsRequest,
  call: AdmittedCall,
): Promise<LookupSessionsResponse> {
  enforceRules(LOOKUP_RULES, request);
  const matches = new Matches();
  const digest = labelDigest(request, request.label);
  const [wasImported] = await Promise.all([
    addImported(store, request, matches),
    ...Array.from({ length: PARTITION_COUNT }, (_, partition) =>
      addLabeled(store, { partition, labelDigest: digest }, { matches, call }),
    ),
  ]);
  return { ...matches.result(), wasImported };
}

async function addLabeled(
  store: SessionStore,
  query: Pick<LabelQuery, "partition" | "labelDigest">,
  { matches, call }: { readonly matches: Matches; readonly call: AdmittedCall },
): Promise<void> {
  let after: ListCursor | undefined;
  for (let read = 0; read < LOOKUP_SCAN_MAX && !matches.isTruncated; read += PAGE_SIZE) {
    call.check();
    const page = await store.listLabeled({ ...query, after, limit: PAGE_SIZE });
    for (const record of page.records) matches.add(record);
    if (page.next === undefined) return;
    after = page.next;
  }
  matches.isTruncated = true;
}

/** Adds the session that was imported under the label. Returns the response's `was_imported`. */
async function addImported(
  store: SessionStore,
  { tenantId, clientId, label }: LookupSessionsRequest,
  matches: Matches,
): Promise<boolean> {
  const mapping = exchangeMapping({ tenantId, foreignId: label });
  const sessionId = (await store.upsertImportMapping(mapping)) ?? VOID_MAPPING;
  if (sessionId === VOID_MAPPING) return false;
  const record = await store.read(sessionId, undefined, { latest: true });
  if (record === undefined) return true;
  if (Session.decode(record.data).clientId !== clientId) return false;
  matches.add(record);
  return true;
}
