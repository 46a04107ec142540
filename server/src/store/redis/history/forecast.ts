import type { AuditLimits } from "../../audit-trail.ts";
import { ROOM_FOR_HISTORY, SECURITY_RESERVE } from "../../memory-order.ts";
import { DAY_MS } from "../../statistics.ts";
import type { HistoryShortfall } from "../../store-metrics.ts";
import { ROUTINE_PARTS, SECURITY_PARTS } from "./eviction-plan.ts";
import {
  bytesOf,
  formatBytes,
  type NodeMemory,
  type PartSize,
  sumOf,
  totalsOf,
} from "./memory-usage.ts";

/** A younger trail counts as this old, so that a short burst is not extrapolated to a month. */
const AGE_MIN_MS = 3_600_000;

/** Returns the memory that the audit trail will lack, if it goes on growing at its current rate. */
export function forecastShortfall(node: NodeMemory, limits: AuditLimits): HistoryShortfall {
  const { usedBytes, limitBytes } = totalsOf(node);
  if (limitBytes === 0) return { security: 0, routine: 0 };
  function grownBytes(size: PartSize): number {
    const growth = Math.max(1, limits.auditRetentionMs / Math.max(size.ageMs ?? 0, AGE_MIN_MS));
    // A few old entries must not hide a recent rise.
    const atRecentRate = ((size.lastDay ?? 0) * limits.auditRetentionMs) / DAY_MS;
    const entries = Math.max(size.entries * growth, atRecentRate);
    return bytesOf(size, Math.min(limits.auditLength, entries));
  }
  const trails = sumOf(node, [...SECURITY_PARTS, ...ROUTINE_PARTS, "denied"]);
  const room = ROOM_FOR_HISTORY * limitBytes - (usedBytes - trails);
  const security = sumOf(node, SECURITY_PARTS, grownBytes);
  const securityRoom = Math.max(SECURITY_RESERVE * limitBytes, room + sumOf(node, ["log"]));
  return {
    security: Math.max(0, security - securityRoom),
    routine: Math.max(0, sumOf(node, ROUTINE_PARTS, grownBytes) - Math.max(0, room - security)),
  };
}

/** Explains a shortfall, or returns undefined if there is none. */
export function explainShortfall({ security, routine }: HistoryShortfall): string | undefined {
  if (security + routine === 0) return undefined;
  const affected = security > 0 ? "security history, such as logins," : "routine history";
  return (
    `at its rate so far, ${affected} will be evicted before it reaches audit_retention or ` +
    `audit_events. Raise maxmemory by ${formatBytes((security > 0 ? security : routine) / ROOM_FOR_HISTORY)}, ` +
    "or lower those limits and rely on an export of the trail"
  );
}
