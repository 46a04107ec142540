import type { EventTarget, ExpiredEvent, GapEvent, GapReason, LogEvent } from "@coatcheck/client";

import { type Printer, revisionText, type Row } from "../common/print.ts";

const CANNOT_RESUME = "the authority cannot resume from the last log position";
const REJECTED =
  "the authority rejected the last log position, so its data has probably been replaced";

const GAP_TEXTS: Readonly<Record<GapReason, string>> = {
  "too-old": CANNOT_RESUME,
  "history-forked": CANNOT_RESUME,
  unspecified: CANNOT_RESUME,
  "other-deployment": REJECTED,
  "position-refused": REJECTED,
  "new-generation": "Redis may have restarted or failed over, or an authority instance restarted",
  "tenants-changed": "the last log position belongs to a watch of other tenants",
  "late-start": "a partition of the log could not be read when the watch began",
};

const EXPIRY_GAP_TEXTS: Readonly<Partial<Record<GapReason, string>>> = {
  "too-old": "the audit trail lacks entries after the last position",
  "late-start": "the last position does not include expiries",
};

/** Prints the `reset` line of a gap. */
export function printGap(print: Printer, { reason, revisions, feed, checkpoint }: GapEvent): void {
  const partitions = revisions.map(({ partition }) => partition);
  const text = (feed === "expiries" ? EXPIRY_GAP_TEXTS[reason] : undefined) ?? GAP_TEXTS[reason];
  print.line(
    { kind: "reset", reason: snakeCase(reason), partitions, feed, checkpoint },
    `reset: ${text}; ${feed ?? "events"} may have been missed`,
  );
}

/** Prints an expiry, with the same names and columns as a revocation of one session. */
export function printExpiry(print: Printer, event: ExpiredEvent): void {
  const row = {
    at: timeText(event.recordedAtMs) ?? "",
    kind: event.kind,
    target: targetText(event.target),
    tenant_id: event.tenantId,
    reason: snakeCase(event.reason),
    target_kind: event.target.kind,
    ...targetFields(event.target),
    checkpoint: event.checkpoint,
  };
  print.line(row, [row.at, row.kind, row.tenant_id, row.target, row.reason].join("  "));
}

/** Prints an event of the log. A rotation has the kind `changed`, as in the gRPC API. */
export function printLogEvent(print: Printer, event: LogEvent): void {
  const row = {
    at: timeText(event.revokedAtMs) ?? "",
    kind: event.kind === "revoked" ? "revoked" : "changed",
    target: targetText(event.target),
    tenant_id: event.tenantId,
    reason: snakeCase(event.reason),
    revision: revisionText(event.revision),
    event_id: event.eventId,
    target_kind: event.target.kind,
    ...targetFields(event.target),
    cutoff: event.cutoff && revisionText(event.cutoff),
    trigger: event.trigger?.replaceAll("-", "_"),
    initiating_entity: event.initiatingEntity,
    checkpoint: event.checkpoint,
  };
  const tenant = row.tenant_id === "" ? "-" : row.tenant_id;
  const reason = event.reason === "unspecified" ? "" : row.reason;
  print.line(row, [row.at, row.kind, tenant, row.target, reason].join("  ").trimEnd());
}

function targetFields(target: EventTarget): Row {
  switch (target.kind) {
    case "session":
      return { session_id: target.sessionId };
    case "subject":
      return { subject: target.subject, except_session_ids: target.except };
    case "tenant":
      return {
        client_id: target.clientId === "" ? undefined : target.clientId,
        created_before: timeText(target.createdBeforeMs),
      };
    case "all":
      return {};
  }
}

function targetText(target: EventTarget): string {
  switch (target.kind) {
    case "session":
      return `session ${target.sessionId}`;
    case "subject":
      return target.except.length === 0
        ? `subject ${target.subject}`
        : `subject ${target.subject} except ${target.except.join(", ")}`;
    case "tenant": {
      const scope = target.clientId === "" ? "whole tenant" : `client ${target.clientId}`;
      const before = timeText(target.createdBeforeMs);
      return before === undefined ? scope : `${scope} created before ${before}`;
    }
    case "all":
      return "everything";
  }
}

function timeText(ms: number | undefined): string | undefined {
  return ms === undefined ? undefined : new Date(ms).toISOString();
}

function snakeCase(name: string): string {
  return name.replaceAll("-", "_");
}
