import {
  type AuditEvent,
  type Duration,
  type PeriodStats,
  RevocationReason,
  type Session,
  SessionState,
  type Timestamp,
  type Watcher,
} from "@coatcheck/proto";
import { status } from "@grpc/grpc-js";

import { describeUserAgent } from "../base/user-agent.ts";
import { floorMillis } from "../session/codec/convert.ts";
import type { AuditRow, Day, SessionRow, WatcherRow } from "./page/api.ts";

/*
 * Converts messages of the API for the page. Every field is named here, so a field that is added to
 * the API does not reach the browser by accident.
 */

/** Omits the values of attributes, because applications keep secrets in them. */
export function sessionRow(session: Session): SessionRow {
  const { id = "", name = "", ipAddress = "", userAgent = "" } = session.device ?? {};
  return {
    sessionId: session.sessionId,
    tenant: session.tenantId,
    subject: session.subject,
    state: enumName(SessionState, session.state),
    endReason: endReasonOf(session),
    browser: describeUserAgent(userAgent),
    userAgent,
    deviceName: name,
    deviceId: id,
    address: ipAddress,
    clientId: session.clientId,
    origin: session.origin,
    policy: session.policy,
    actor: session.actor,
    aal: session.aal,
    amr: [...session.amr],
    attributeNames: [...session.attributes.keys()].sort(),
    createdAtMs: millis(session.createdAt),
    lastSeenAtMs: millis(session.lastSeenAt),
    idleExpiresAtMs: millis(session.idleExpiresAt),
    expiresAtMs: millis(session.absoluteExpiresAt),
    endedAtMs: millis(session.ended?.at),
  };
}

function endReasonOf({ state, ended, absoluteExpiresAt }: Session): string {
  if (state !== SessionState.EXPIRED)
    return reasonText(ended?.reason ?? RevocationReason.UNSPECIFIED);
  const isAbsolute = (millis(ended?.at) ?? 0) >= (millis(absoluteExpiresAt) ?? Infinity);
  return expiryText(isAbsolute);
}

export function expiryText(isAbsolute: boolean): string {
  return isAbsolute ? "reached its maximum lifetime" : "idle for too long";
}

function reasonText(reason: RevocationReason): string {
  return REASONS.get(reason) ?? enumName(RevocationReason, reason);
}

export function watcherRow(watcher: Watcher): WatcherRow {
  return {
    name: watcher.clientName,
    instanceId: watcher.instanceId,
    caller: watcher.caller,
    sdkVersion: watcher.sdkVersion,
    lagEvents: Number(watcher.lagEvents),
    lastSyncAgeMs: millis(watcher.lastSyncAge),
    streaming: watcher.streaming,
    staleAccepts: watcher.staleAllowed ? Number(watcher.staleAccepts) : undefined,
  };
}

export function dayRow(day: PeriodStats): Day {
  return {
    atMs: millis(day.from) ?? 0,
    peak: Number(day.peakSessions),
    created: Number(day.created),
    revoked: day.revoked.reduce((sum, { count }) => sum + Number(count), 0),
    expired: Number(day.expiredIdle + day.expiredAbsolute),
    users: Number(day.uniqueSubjects),
    partial: day.partial,
  };
}

export function auditRow(event: AuditEvent): AuditRow {
  const action = event.method.slice(event.method.lastIndexOf("/") + 1);
  return {
    eventId: event.eventId,
    atMs: millis(event.at),
    action,
    result: resultOf(action, event),
    caller: event.caller,
    tenant: event.tenantId,
    subject: event.subject,
    sessionId: event.sessionId,
    reason: reasonText(event.reason),
    note: event.reasonAdmin,
    status: status[event.statusCode] ?? String(event.statusCode),
  };
}

const REASONS = new Map<RevocationReason, string>([
  [RevocationReason.LIMIT_EXCEEDED, "evicted by the session limit"],
  [RevocationReason.REPLACED, "replaced by a new session"],
]);

const RESULTS = new Map([
  ["CreateSession", "Session created"],
  ["UpdateSession", "Session updated"],
  // The entries of these two cannot be told apart.
  ["RotateSession", "Login or token rotation"],
  ["RecoverSession", "Session recovered"],
  ["SetIncidentMode", "Incident mode changed"],
  ["expiry", "Session expired"],
  ["reassertion", "Revocation replayed"],
]);

/** An entry names the call that caused it, so an eviction has the same method as its login. */
function resultOf(action: string, event: AuditEvent): string {
  if (event.statusCode !== 0) return "";
  const isRevocation = action.includes("Revoke");
  if (event.sessionId !== "" && (isRevocation || event.reason !== RevocationReason.UNSPECIFIED)) {
    return "Session revoked";
  }
  // An entry has no count, and is written even if no session matched.
  return isRevocation ? "Any matching sessions revoked" : (RESULTS.get(action) ?? "");
}

export function millis(value: Duration | Timestamp | undefined): number | undefined {
  return value && floorMillis(value);
}

function enumName(names: Readonly<Record<string, number>>, value: number): string {
  if (value === 0) return "";
  const name = Object.keys(names).find((key) => names[key] === value) ?? String(value);
  return name.toLowerCase().replaceAll("_", " ");
}
