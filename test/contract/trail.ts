import type { AuditEntry, AuditStream } from "#server/store/audit-trail.js";

import { PARTITION, type World } from "./world.js";

/** The call that makes the changes of these cases. */
export const AUDIT = { method: "coatcheck.v1.SessionService/Anything", caller: "identity" };

/** Reads a trail whole, newest first. */
export async function trail(
  world: World,
  stream: AuditStream = "audit",
): Promise<readonly AuditEntry[]> {
  const query = { partition: PARTITION, stream, before: undefined, limit: 1_000 };
  return (await world.store.audit.read(query)).entries;
}

/** Has calls refused, with these event ids. */
export async function denied(
  world: World,
  eventIds: readonly string[],
  { caller = AUDIT.caller, tenantId = "globex" } = {},
): Promise<void> {
  await world.store.audit.appendDenied(
    PARTITION,
    eventIds.map((eventId) => ({
      ...AUDIT,
      caller,
      eventId,
      tenantId,
      sessionId: "",
      reasonAdmin: "CALLER_NOT_ALLOWED",
      statusCode: 7,
    })),
  );
}
