import { VOID } from "../../session/foreign-id.js";
import { keyDigest } from "../../session/partition.js";
import type { Revision } from "../../session/revision.js";
import type { ImportedSession, ImportMappingCommand } from "../commands/keep-ticket.js";
import type { RedisLink } from "./connection/redis-link.js";
import type { WrittenMapping } from "./failover/state/import-memory.js";
import { encodeRevision, toBytes } from "./scripts/reply.js";

/**
 * Reads an import mapping. Depending on the command, it also creates a missing one or extends its
 * lifetime. Imports and void mappings are copied, so that they can be replayed if Redis loses them.
 */
export async function keepTicket(
  link: RedisLink,
  { partition, ticket, keepMs, sessionId, imported }: ImportMappingCommand,
): Promise<string | undefined> {
  const { knowledge } = link;
  // The copy comes first, because this mapping makes the session usable.
  if (imported !== undefined) await copy(link, imported.issued, encodeImport(imported));
  const before = knowledge.history(partition);
  const reply = await link.run("keep_ticket", {
    partition,
    attempt: "read or store an import mapping",
    keys: [link.keys.head(partition)],
    args: [JSON.stringify({ ticket, keep: keepMs, session: sessionId })],
  });
  const held = reply === null ? undefined : toBytes(reply).toString();
  if (sessionId === VOID && held === VOID && keepMs !== undefined) {
    const { generation } = knowledge.history(partition);
    const sequence = generation === before.generation ? before.sequence : 0;
    const expires = Math.ceil(knowledge.now() + keepMs);
    await copy(link, { partition, generation, sequence }, { ticket, expires });
  }
  return held;
}

/** Copies a mapping that was written after revision `head` to memory and the journal. */
async function copy(
  { knowledge }: RedisLink,
  head: Revision,
  effect: WrittenMapping["effect"],
): Promise<void> {
  knowledge.imports.remember({ revision: { ...head, sequence: head.sequence + 1 }, effect });
  await knowledge.saved?.();
}

function encodeImport(imported: ImportedSession): object {
  const { tenantId, subject } = imported;
  return {
    ticket: imported.ticket,
    keep: imported.keepMs,
    id: imported.sessionId,
    issued: encodeRevision(imported.issued),
    created: imported.createdAtMs,
    tenant: keyDigest(tenantId),
    client: keyDigest(tenantId, imported.clientId),
    subject: subject === "" ? "" : keyDigest(tenantId, subject),
  };
}
