import type { AuditEntry, AuditStream } from "#server/store/audit-trail.ts";

import { PARTITION, type World } from "./world.ts";

/** The method and caller that these tests record in the audit trail. */
export const AUDIT = { method: "coatcheck.v1.SessionService/Anything", caller: "identity" };

/** Reads one audit stream completely, newest first. */
export async function readTrail(
  world: World,
  stream: AuditStream = "audit",
): Promise<readonly AuditEntry[]> {
  const query = { partition: PARTITION, stream, before: undefined, limit: 1_000 };
  return (await world.store.audit.read(query)).entries;
}

/** Appends an audit entry for a denied call under each of these event ids. */
export async function appendDenied(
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
