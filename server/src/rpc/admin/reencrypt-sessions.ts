import type { ReencryptSessionsRequest, ReencryptSessionsResponse } from "@coatcheck/proto";

import { resealFacts } from "../../codec/encrypted-facts.js";
import type { Keyring } from "../../session/cipher.js";
import { PARTITION_COUNT } from "../../session/partition.js";
import type { EarlierFacts } from "../../store/commands/session-record.js";
import type { SessionStore } from "../../store/session-store.js";
import type { CallContext } from "../calls/call-context.js";
import { REENCRYPT_RULES } from "../rules/admin-rules.js";
import { enforceRules, invalidField } from "../rules/field-rules.js";
import { formatPageToken, parsePageToken } from "./find-sessions.js";

/*
 * ReencryptSessions takes one step of the walk of FindSessions, and writes anew what is not under
 * the present key. A session is rewritten whole or not at all and says itself which key it is
 * under, so the walk may be cut off anywhere, and keeps nothing but its page token.
 */

/** The sessions of one page, about: one step of a search. */
const PAGE_SESSIONS = 32;

/** The most attempts at rewriting a session that updates keep overtaking. */
const REWRITE_ATTEMPTS_MAX = 3;

const ALL = { tenantId: undefined, state: undefined, createdBeforeMs: undefined, factsWith: [] };

/** The store, with facts as they are stored, and the keys. */
interface Reencrypting {
  readonly store: Pick<SessionStore, "find" | "read" | "rewrite">;
  readonly keyring: Keyring;
}

/** Brings a page of sessions under the present key. */
export async function reencryptSessions(
  environment: Reencrypting,
  request: ReencryptSessionsRequest,
  context: Pick<CallContext, "check">,
): Promise<ReencryptSessionsResponse> {
  enforceRules(REENCRYPT_RULES, request);
  // A replica that has not read the new configuration yet would undo the work of the others.
  const keyId = environment.keyring.writeKey?.id ?? "";
  if (request.keyId !== keyId) {
    throw invalidField(
      "key_id",
      `the write_key of this authority instance (${JSON.stringify(keyId)})`,
      "it differs; give every instance the same encryption.write_key, then retry with that id",
    );
  }
  const cursor = parsePageToken(request.pageToken);
  const found = await environment.store.find({ ...cursor, filter: ALL, most: PAGE_SESSIONS });
  const counts = { rewritten: 0, unchanged: 0, unreadable: 0, contended: 0 };
  for (const { sessionId } of found.records) {
    context.check();
    counts[await reencrypt(environment, sessionId)] += 1;
  }
  const partition = cursor.partition + (found.next === undefined ? 1 : 0);
  const partitionsLeft = PARTITION_COUNT - partition;
  return {
    ...counts,
    nextPageToken: partitionsLeft === 0 ? "" : formatPageToken({ partition, after: found.next }),
    partitionsLeft,
  };
}

async function reencrypt({ store, keyring }: Reencrypting, sessionId: string) {
  for (let attempt = 0; attempt < REWRITE_ATTEMPTS_MAX; attempt += 1) {
    const record = await store.read(sessionId, undefined, { history: true });
    if (record === undefined) return "unchanged";
    const facts = resealFacts(keyring, record);
    if (facts === undefined) return "unreadable";
    let isChanged = facts !== record.facts;
    let isWhole = true;
    const history: EarlierFacts[] = [];
    for (const entry of record.history ?? []) {
      // An earlier version whose key is lost must not keep the rest under an old one.
      const resealed = resealFacts(keyring, { sessionId, facts: entry.facts });
      isWhole &&= resealed !== undefined;
      isChanged ||= resealed !== undefined && resealed !== entry.facts;
      history.push({ ...entry, facts: resealed ?? entry.facts });
    }
    const command = { sessionId, expectedVersion: record.version, facts, history };
    const result = isChanged ? await store.rewrite(command) : "unchanged";
    if (result !== "overtaken") return isWhole ? result : "unreadable";
  }
  return "contended";
}
