import type { AuditEvent, ListAuditEventsRequest } from "@coatcheck/proto";
import { InitiatingEntity, RevocationReason } from "@coatcheck/proto/internal/enums";
import type * as grpc from "@grpc/grpc-js";
import type { Command } from "commander";

import { require } from "../../base/require.ts";
import { millisToDuration, millisToTimestamp } from "../../session/codec/convert.ts";
import {
  echoInstant,
  INSTANT_HELP,
  parseCount,
  parseTimeArgument,
  sessionIdArgument,
} from "../common/arguments.ts";
import type { CommandContext, Runner } from "../common/connection.ts";
import { enumName, instantText, revisionText, type Row } from "../common/print.ts";

/** An absolute time, or a maximum age that the authority measures on the store's clock. */
type Since = Pick<ListAuditEventsRequest, "since" | "maxAge">;

interface AuditOptions {
  readonly tenant: string;
  readonly subject: string;
  readonly session: string;
  readonly since?: Since;
  readonly limit: number;
  readonly routine: boolean;
}

/** The largest page that the authority returns. */
const PAGE_SIZE_MAX = 500;

export function addAuditCommand(program: Command, run: Runner): void {
  program
    .command("audit")
    .option("--tenant <tenant>", "show only entries for this tenant", "")
    .option("--subject <subject>", "show only entries for this subject (user)", "")
    .option("--session <session-id>", "show only entries for this session", sessionIdArgument, "")
    .option(
      "--since <instant>",
      "show only entries since this time, such as 2026-01-31T12:00:00Z, or 5m for five minutes ago",
      parseSince,
    )
    .option("--no-routine", "leave out session updates and the entries of anonymous sessions")
    .option("--limit <count>", "maximum number of entries to show", parseCount, 50)
    .addHelpText("after", INSTANT_HELP)
    .action(async (options: AuditOptions) => {
      await run((context) => printEvents(context, options));
    });
}

async function printEvents({ call, print }: CommandContext, options: AuditOptions): Promise<void> {
  const rows: Row[] = [];
  let pageToken = "";
  do {
    const page = await call("listAuditEvents", {
      tenantId: options.tenant,
      subject: options.subject,
      sessionId: options.session,
      ...options.since,
      excludeRoutine: !options.routine,
      pageSize: Math.min(PAGE_SIZE_MAX, options.limit - rows.length),
      pageToken,
    });
    rows.push(...page.events.map(viewEvent));
    pageToken = page.nextPageToken;
  } while (pageToken !== "" && rows.length < options.limit);
  print.list(columnsOf(options), rows);
}

/** Omits the columns that a filter fixes, because they would be the same in every row. */
function columnsOf({ tenant, subject, session }: AuditOptions): readonly string[] {
  return [
    "at",
    "method",
    "caller",
    ...(tenant === "" && session === "" ? ["tenant_id"] : []),
    ...(subject === "" && session === "" ? ["subject"] : []),
    ...(session === "" ? ["session_id"] : []),
    "result",
    "reason_admin",
  ];
}

export function viewEvent(event: AuditEvent): Row {
  const reason =
    event.reason === RevocationReason.UNSPECIFIED ? "" : enumName(RevocationReason, event.reason);
  const { status } = require("@grpc/grpc-js") as typeof grpc;
  const statusName = status[event.statusCode] ?? String(event.statusCode);
  return {
    at: instantText(event.at),
    event_id: event.eventId,
    method: event.method.replace(/^coatcheck\.v1\.(?:\w+\/)?/, ""),
    caller: event.caller,
    origin: event.origin,
    tenant_id: event.tenantId,
    subject: event.subject,
    session_id: event.sessionId,
    reason,
    initiating_entity:
      event.initiatingEntity === InitiatingEntity.UNSPECIFIED
        ? ""
        : enumName(InitiatingEntity, event.initiatingEntity),
    reason_admin: event.reasonAdmin,
    revision: revisionText(event.revision),
    status: statusName,
    result: event.statusCode === 0 && reason !== "" ? reason : statusName,
  };
}

function parseSince(text: string): Since {
  const moment = parseTimeArgument(text);
  if ("agoMs" in moment) return { since: undefined, maxAge: millisToDuration(moment.agoMs) };
  echoInstant("--since", moment.atMs);
  return { since: millisToTimestamp(moment.atMs), maxAge: undefined };
}
