import type { RedisLink } from "./link/redis-link.js";

/** Deletes records whose retention period has ended. */
export async function reapSessions(
  link: RedisLink,
  partition: number,
  { limit, auditRetentionMs }: { readonly limit: number; readonly auditRetentionMs: number },
): Promise<number> {
  const looked = await link.run("reap_sessions", {
    partition,
    attempt: "clean up expired sessions",
    keys: [link.keys.head(partition)],
    args: [
      JSON.stringify({ limit, audit_retention: auditRetentionMs, audit_max: link.auditLength }),
    ],
  });
  return typeof looked === "number" ? looked : 0;
}
