import { VOID_MAPPING } from "../../session/foreign-id.ts";
import { keyDigest } from "../../session/partition.ts";
import type {
  ImportedSession,
  ImportMappingCommand,
  ProviderIndexCommand,
  ProviderIndexResult,
} from "../commands/external-ids.ts";
import type { ScriptRunner } from "./connection/script-runner.ts";
import type { WrittenMapping } from "./failover/state/recent-imports.ts";
import { encodeRevision, ReplyList, toBytes } from "./scripts/reply.ts";

/**
 * Reads an import mapping. Depending on the command, it also creates a missing one or extends its
 * lifetime. Imports and void mappings are copied, so that they can be replayed if Redis loses them.
 */
export async function upsertImportMapping(
  runner: ScriptRunner,
  { partition, mappingKey, keepMs, sessionId, imported }: ImportMappingCommand,
): Promise<string | undefined> {
  const { state } = runner;
  // The copy comes first, because this mapping makes the session usable.
  if (imported !== undefined) {
    const revision = { ...imported.issued, sequence: imported.issued.sequence + 1 };
    await rememberMapping(runner, { revision, effect: encodeImport(imported) });
  }
  const reply = await runner.run("keep_ticket", {
    partition,
    attempt: "read or store an import mapping",
    keys: [runner.keys.head(partition)],
    args: [JSON.stringify({ ticket: mappingKey, keep: keepMs, session: sessionId })],
  });
  const mappedId = reply === null ? undefined : toBytes(reply).toString();
  if (sessionId === VOID_MAPPING && mappedId === VOID_MAPPING && keepMs !== undefined) {
    // No log has this revision, so each new generation replays the logout.
    const revision = {
      partition,
      generation: state.lastSeenLog(partition).generation,
      sequence: Number.MAX_SAFE_INTEGER,
    };
    const expires = Math.ceil(state.now() + keepMs);
    await rememberMapping(runner, { revision, effect: { ticket: mappingKey, expires } });
  }
  return mappedId;
}

/** Copies a mapping to memory and the journal. */
export async function rememberMapping(
  { state }: ScriptRunner,
  mapping: WrittenMapping,
): Promise<void> {
  state.imports.remember(mapping);
  await state.waitForJournalFlush?.();
}

function encodeImport(imported: ImportedSession): object {
  const { tenantId, subject } = imported;
  return {
    ticket: imported.mappingKey,
    keep: imported.keepMs,
    id: imported.sessionId,
    issued: encodeRevision(imported.issued),
    created: imported.createdAtMs,
    tenant: keyDigest(tenantId),
    client: keyDigest(tenantId, imported.clientId),
    subject: subject === "" ? "" : keyDigest(tenantId, subject),
  };
}

/** Runs one step on a provider index. */
export async function indexProvider(
  runner: ScriptRunner,
  command: ProviderIndexCommand,
): Promise<ProviderIndexResult> {
  const { partition } = command;
  const reply = new ReplyList(
    await runner.run("index_provider", {
      partition,
      attempt: "read or change the index of provider logins",
      keys: [runner.keys.head(partition)],
      args: [JSON.stringify(command)],
    }),
  );
  return {
    isLoggedOut: reply.number(0) === 1,
    size: reply.number(1),
    sessionIds: Array.from({ length: reply.length - 2 }, (_, index) => reply.text(index + 2)),
  };
}
