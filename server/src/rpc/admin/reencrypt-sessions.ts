import type { ReencryptSessionsRequest, ReencryptSessionsResponse } from "@coatcheck/proto";

import type { Keyring } from "../../session/cipher.ts";
import { PARTITION_COUNT } from "../../session/partition.ts";
import { privateDataOf, reencryptSessionData } from "../../store/codec/encrypted-data.ts";
import type { EarlierVersion } from "../../store/commands/session-record.ts";
import type { SessionStore } from "../../store/session-store.ts";
import type { AdmittedCall } from "../pipeline/admitted-call.ts";
import { REENCRYPT_RULES } from "../validation/admin-rules.ts";
import { enforceRules, invalidField } from "../validation/field-rules.ts";
import { formatPageToken, parsePageToken } from "./find-sessions.ts";

/*
 * ReencryptSessions runs one step of the FindSessions scan and rewrites the sessions that are not
 * encrypted with the current write key. Each session is rewritten atomically and records its own
 * key id, so the scan can be interrupted at any point. Its only state is the page token.
 */

/** The approximate number of sessions per page, which is one scan step. */
const PAGE_SESSIONS = 32;

/** The maximum number of attempts to rewrite a session that is being updated concurrently. */
const REWRITE_ATTEMPTS_MAX = 3;

const NO_FILTER = {
  tenantId: undefined,
  state: undefined,
  createdBeforeMs: undefined,
  dataContains: [],
};

/** The keys, and a store that returns session data without decrypting it. */
interface ReencryptContext {
  readonly store: Pick<SessionStore, "find" | "read" | "rewrite">;
  readonly keyring: Keyring;
}

/** Re-encrypts one page of sessions with the current write key. */
export async function reencryptSessions(
  context: ReencryptContext,
  request: ReencryptSessionsRequest,
  call: Pick<AdmittedCall, "check">,
): Promise<ReencryptSessionsResponse> {
  enforceRules(REENCRYPT_RULES, request);
  // An authority instance with an outdated configuration would undo the work of the others.
  const keyId = context.keyring.writeKey?.id ?? "";
  if (request.keyId !== keyId) {
    throw invalidField(
      "key_id",
      `the write_key of this authority instance (${JSON.stringify(keyId)})`,
      "it differs; give every instance the same encryption.write_key, then retry with that id",
    );
  }
  const cursor = parsePageToken(request.pageToken);
  const found = await context.store.find({ ...cursor, filter: NO_FILTER, limit: PAGE_SESSIONS });
  const counts = { rewritten: 0, unchanged: 0, unreadable: 0, contended: 0 };
  for (const { sessionId } of found.records) {
    call.check();
    counts[await reencrypt(context, sessionId)] += 1;
  }
  const partition = cursor.partition + (found.next === undefined ? 1 : 0);
  const partitionsLeft = PARTITION_COUNT - partition;
  return {
    ...counts,
    nextPageToken: partitionsLeft === 0 ? "" : formatPageToken({ partition, after: found.next }),
    partitionsLeft,
  };
}

async function reencrypt({ store, keyring }: ReencryptContext, sessionId: string) {
  for (let attempt = 0; attempt < REWRITE_ATTEMPTS_MAX; attempt += 1) {
    const record = await store.read(sessionId, undefined, { history: true, privateData: true });
    if (record === undefined) return "unchanged";
    const data = reencryptSessionData(keyring, record);
    if (data === undefined) return "unreadable";
    const part = privateDataOf(record);
    const privateData = part && reencryptSessionData(keyring, part);
    let isChanged = data !== record.data;
    isChanged ||= privateData !== undefined && privateData !== record.privateData;
    let isComplete = part === undefined || privateData !== undefined;
    const history: EarlierVersion[] = [];
    for (const entry of record.history ?? []) {
      // A history version whose key is lost must not prevent re-encrypting the rest.
      const resealed = reencryptSessionData(keyring, { sessionId, data: entry.data });
      isComplete &&= resealed !== undefined;
      isChanged ||= resealed !== undefined && resealed !== entry.data;
      history.push({ ...entry, data: resealed ?? entry.data });
    }
    const command = { sessionId, expectedVersion: record.version, data, privateData, history };
    const result = isChanged ? await store.rewrite(command) : "unchanged";
    if (result !== "overtaken") return isComplete ? result : "unreadable";
  }
  return "contended";
}
