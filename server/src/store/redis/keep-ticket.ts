import type { ImportMappingCommand } from "../commands/keep-ticket.js";
import type { RedisLink } from "./link/redis-link.js";
import { toBytes } from "./reply/reply.js";

/**
 * Reads an import mapping. Depending on the command, it also creates a missing one or extends its
 * lifetime.
 */
export async function keepTicket(
  link: RedisLink,
  { partition, ticket, keepMs, sessionId }: ImportMappingCommand,
): Promise<string | undefined> {
  const reply = await link.run("keep_ticket", {
    partition,
    attempt: "read or store an import mapping",
    keys: [link.keys.head(partition)],
    args: [JSON.stringify({ ticket, keep: keepMs, session: sessionId })],
  });
  return reply === null ? undefined : toBytes(reply).toString();
}
