import { Session } from "@coatcheck/proto";

import type { Keyring } from "../../session/cipher.ts";
import { bindTraces } from "../../tracing/active-traces.ts";
import type { RotateCommand } from "../commands/rotate-session.ts";
import type { SessionRecord } from "../commands/session-record.ts";
import type { SessionStore } from "../session-store.ts";
import { peekToken } from "../steps.ts";
import { StoreUnavailableError } from "../store-error.ts";
import {
  decryptRecord,
  decryptSessionData,
  encryptSessionData,
  keyUnavailable,
  privateDataOf,
} from "./encrypted-data.ts";

/**
 * Wraps a store so that attributes are encrypted on writes and decrypted on reads, without relying
 * on each handler. A read that cannot be decrypted rejects with `KeyUnavailableError`.
 *
 * `validate` and `find` return the data still encrypted, and their handlers decrypt it. One session
 * with a missing key must not fail a whole batch, and checking a followed session needs no key.
 */
export function encryptingStore(inner: SessionStore, keyring: () => Keyring): SessionStore {
  function seal(sessionId: string, data: Buffer): Buffer {
    return encryptSessionData(keyring(), { sessionId, data });
  }
  function sealPrivate(
    command: Pick<SessionRecord, "sessionId" | "privateData">,
  ): Buffer | undefined {
    const part = privateDataOf(command);
    return part && encryptSessionData(keyring(), part);
  }
  return {
    ...inner,
    create: async (command, isAwaited) => {
      const data = seal(command.sessionId, command.data);
      const result = await inner.create(
        { ...command, data, privateData: sealPrivate(command) },
        isAwaited,
      );
      return result.kind === "created" ? decrypted(keyring(), result) : result;
    },
    update: async (command) => {
      const data = command.data && seal(command.sessionId, command.data);
      const result = await inner.update({
        ...command,
        data,
        privateData: sealPrivate(command),
      });
      return result.kind === "updated" ? decrypted(keyring(), result) : result;
    },
    rotate: async (command) => {
      const { sessionId, dataUpdate } = command;
      const rotate = bindTraces(inner.rotate.bind(inner));
      if (keyring().keys.size > 0) await refuseUnreadable(inner, keyring(), command);
      const sealed = dataUpdate && { ...dataUpdate, data: seal(sessionId, dataUpdate.data) };
      const result = await rotate({ ...command, dataUpdate: sealed });
      return result.kind === "rotated" ? decrypted(keyring(), result) : result;
    },
    read: async (sessionId, precondition, options) => {
      const record = await inner.read(sessionId, precondition, options);
      if (record === undefined || options?.decrypt === false) return record;
      const part = privateDataOf(record);
      const history = record.history?.map((entry) =>
        decryptRecord(keyring(), { ...entry, sessionId: record.sessionId }),
      );
      return {
        ...decryptRecord(keyring(), record),
        ...(history && { history }),
        ...(part && { privateData: decryptRecord(keyring(), part).data }),
      };
    },
    held: (sessionId) => {
      const record = inner.held?.(sessionId);
      const data = record && decryptSessionData(keyring(), record);
      return data && { ...record, data };
    },
    list: async (query) => {
      const page = await inner.list(query);
      const records = page.records.map((record) =>
        decryptRecord(keyring(), record, query.tenantId),
      );
      return { ...page, records };
    },
    listLabeled: async (query) => {
      const page = await inner.listLabeled(query);
      return { ...page, records: page.records.map((record) => decryptRecord(keyring(), record)) };
    },
  };
}

// The change has already been applied, so the error must not claim that nothing happened (R5).
function decrypted<Result extends { readonly record: SessionRecord }>(
  keyring: Keyring,
  result: Result,
): Result {
  const data = decryptSessionData(keyring, result.record);
  if (data === undefined)
    throw new StoreUnavailableError(
      "The change was applied, but no key in encryption.keys decrypts the session's " +
        "attributes",
      "unknown",
    );
  return { ...result, record: { ...result.record, data } };
}

/**
 * Rejects the rotation of a valid token if the session cannot be decrypted. The new token could not
 * be returned, so the user would be logged out. An invalid token is passed on to the store, which
 * revokes the session if it detects token reuse.
 */
async function refuseUnreadable(
  inner: SessionStore,
  keyring: Keyring,
  { sessionId, precondition, presentedDigest }: RotateCommand,
): Promise<void> {
  const record = await inner.read(sessionId, precondition);
  if (record === undefined || decryptSessionData(keyring, record) !== undefined) return;
  const { tenantId } = Session.decode(record.data);
  const { outcome } = await peekToken(inner, { sessionId, tenantId, tokenDigest: presentedDigest });
  if (outcome === "valid") throw keyUnavailable(record);
}
