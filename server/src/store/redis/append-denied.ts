import { DENIED_BATCH_MAX, type DeniedCall } from "../audit-trail.js";
import type { RedisLink } from "./connection/redis-link.js";

/** Writes denied calls to the audit trail. */
export async function appendDenied(
  link: RedisLink,
  partition: number,
  calls: readonly DeniedCall[],
): Promise<void> {
  await link.run("append_denied", {
    partition,
    attempt: "write denied calls to the audit trail",
    keys: [link.keys.head(partition)],
    args: [
      JSON.stringify({
        max: link.auditLength,
        calls: calls.slice(0, DENIED_BATCH_MAX).map((call) => ({
          id: call.eventId,
          method: call.method,
          caller: call.caller,
          tenant: call.tenantId,
          session: call.sessionId,
          admin: call.reasonAdmin,
          status: String(call.statusCode),
        })),
      }),
    ],
  });
}
