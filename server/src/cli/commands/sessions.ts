import type {
  RevokeSessionRequest,
  RevokeSessionResponse,
  RevokeSubjectSessionsRequest,
  Session,
} from "@coatcheck/proto";
import {
  InitiatingEntity,
  Propagation,
  RevocationReason,
  SessionState,
} from "@coatcheck/proto/internal/enums";
import { type Command, Option } from "commander";

import { randomBase62 } from "../../base/random.ts";
import { describeUserAgent } from "../../base/user-agent.ts";
import { sessionIdArgument } from "../common/arguments.ts";
import type { Runner } from "../common/connection.ts";
import { CommandError, EXIT } from "../common/exit.ts";
import {
  durationMs,
  enumName,
  instantText,
  revisionText,
  type Row,
  warn,
  warnNoMatch,
} from "../common/print.ts";

/** The options of every command that revokes sessions. */
export interface CauseOptions {
  readonly reason: string;
  readonly note: string;
  readonly message: string;
  readonly requestId?: string;
  readonly until: string;
}

interface SubjectOptions extends CauseOptions {
  readonly except?: string;
  readonly device?: string;
}

// Every listed session is active, so the state is omitted. `sessions get` and --json show all
// fields.
const COLUMNS = [
  ...["session_id", "created_at", "last_seen_at", "client_id", "device"],
  ...["ip_address", "browser"],
];

/** The columns that describe a session in a terminal, the most useful first. */
export const DETAIL_COLUMNS: readonly string[] = [
  "browser",
  "last_seen_at",
  "ip_address",
  "device",
  "created_at",
  "client_id",
];

const PAGE_SIZE = 500;

const TENANT = ["<tenant>", "id of the tenant"] as const;
const SUBJECT = ["<subject>", "id of the user that the sessions belong to"] as const;
const SESSION_ID = [
  "<session-id>",
  "id of the session (not its token)",
  sessionIdArgument,
] as const;

/** The values of `--until`. */
const STAGES = ["committed", "replicated", "everywhere"];

const REASONS = Object.entries(RevocationReason).flatMap(([name, number]) =>
  number > 0 ? [name.toLowerCase()] : [],
);

/** Adds `sessions list|get|revoke|revoke-subject`, and returns `sessions`. */
export function addSessionCommands(program: Command, run: Runner): Command {
  const sessions = program.command("sessions");
  sessions
    .command("list")
    .description("list the active sessions of a subject (user), oldest first")
    .argument(...TENANT)
    .argument(...SUBJECT)
    .option("--device <device-id>", "list only sessions with this device id", "")
    .action(async (tenantId: string, subject: string, { device }: { readonly device: string }) => {
      await run(async ({ call, print }) => {
        const rows: Row[] = [];
        let pageToken = "";
        do {
          const request = { tenantId, subject, deviceId: device, pageSize: PAGE_SIZE, pageToken };
          const page = await call("listSessions", request);
          rows.push(...page.sessions.map(viewSession));
          pageToken = page.nextPageToken;
        } while (pageToken !== "");
        print.list(COLUMNS, rows, { columns: ["session_id"], details: DETAIL_COLUMNS });
      });
    });
  sessions
    .command("get")
    .description("show the details of one session, even if it has ended")
    .argument(...SESSION_ID)
    .action(async (sessionId: string) => {
      await run(async ({ call, print }) => {
        const { session, usage } = await call("getSession", { sessionId });
        if (session === undefined) return;
        print.one({
          ...viewSession(session),
          age_s: usage?.age && Number(usage.age.seconds),
          recorded_uses: usage && Number(usage.recordedUses),
        });
      });
    });
  addRevoke(sessions, run);
  addRevokeSubject(sessions, run);
  return sessions;
}

function addRevoke(sessions: Command, run: Runner): void {
  withCauseOptions(
    sessions
      .command("revoke")
      .description("revoke one session")
      .argument(...SESSION_ID),
  ).action(async (sessionId: string, options: CauseOptions) => {
    await run(async ({ call, print }) => {
      const reply = await call("revokeSession", {
        target: { $case: "sessionId", value: sessionId },
        ...causeFields(options),
      });
      if (!reply.found) {
        throw new CommandError(EXIT.failed, `Session ${sessionId} was not found.`);
      }
      print.one({
        session_id: sessionId,
        ...(reply.recoveredSessionId === ""
          ? {}
          : { recovered_session_id: reply.recoveredSessionId }),
        already_revoked: reply.alreadyRevoked,
        revision: revisionText(reply.revision),
        ...viewPropagation(reply),
      });
    });
  });
}

function addRevokeSubject(sessions: Command, run: Runner): void {
  withCauseOptions(
    sessions
      .command("revoke-subject")
      .description("revoke all sessions of a subject, which logs that user out everywhere")
      .argument(...TENANT)
      .argument(...SUBJECT)
      .addOption(
        new Option("--except <session-id>", "do not revoke this session")
          .argParser(sessionIdArgument)
          .conflicts("device"),
      )
      .option("--device <device-id>", "revoke only sessions with this device id"),
  ).action(async (tenantId: string, subject: string, options: SubjectOptions) => {
    await run(async ({ call, print }) => {
      const reply = await call("revokeSubjectSessions", {
        tenantId,
        subject,
        scope: scopeOf(options),
        ...causeFields(options),
      });
      print.one({
        subject,
        revoked_estimate: Number(reply.revokedCountEstimate),
        revision: revisionText(reply.revision),
        ...viewPropagation(reply),
      });
      if (reply.revokedCountEstimate > 0n) return;
      const { except, device } = options;
      // The authority has checked that an exempt session belongs to this subject.
      if (except !== undefined)
        warn("The subject had no active session besides the one in --except.");
      else if (device !== undefined)
        warnNoMatch("active session", { tenant: tenantId, subject, device });
      else warnNoMatch("active session", { tenant: tenantId, subject }, UNMOVED_NOTE);
    });
  });
}

const UNMOVED_NOTE = "The count omits sessions that are still in express-session's store.";

function scopeOf({ except, device }: SubjectOptions): RevokeSubjectSessionsRequest["scope"] {
  if (device !== undefined) return { $case: "deviceId", value: device };
  return except === undefined ? undefined : { $case: "exceptSessionId", value: except };
}

/** Adds the options that state the cause of a revocation. */
export function withCauseOptions(command: Command): Command {
  const reason = new Option("--reason <reason>", "reason to record for the revocation")
    .choices(REASONS)
    .default("admin");
  const until = new Option(
    "--until <stage>",
    "wait until the revocation is stored (committed), is on every online Redis replica " +
      "(replicated), or is in effect in every cache (everywhere); the output shows the stage reached",
  )
    .choices(STAGES)
    .default("committed");
  return command
    .addOption(acceptAnySpelling(reason))
    .addOption(acceptAnySpelling(until))
    .option("--note <text>", "explanation to record in the audit trail", "")
    .option("--message <text>", "explanation that services can show to the logged-out user", "")
    .option("--request-id <id>", "idempotency key; pass the same id when you retry the command");
}

/**
 * Accepts a choice in its protobuf spelling (`USER_LOGOUT`) or its SDK spelling (`user-logout`).
 */
export function acceptAnySpelling(option: Option): Option {
  const parseChoice = option.parseArg;
  return option.argParser(
    (text: string, previous: string) =>
      parseChoice?.(text.trim().toLowerCase().replaceAll("-", "_"), previous) ?? text,
  );
}

/**
 * Converts the options to request fields. A request id is always set, so that a retry by grpc-js is
 * idempotent.
 */
export function causeFields(
  options: CauseOptions,
): Pick<
  RevokeSessionRequest,
  "reason" | "initiatingEntity" | "reasonAdmin" | "reasonUser" | "requestId" | "propagation"
> {
  const names: Readonly<Record<string, RevocationReason>> = RevocationReason;
  const stages: Readonly<Record<string, Propagation>> = Propagation;
  return {
    reason: names[options.reason.toUpperCase()] ?? RevocationReason.ADMIN,
    initiatingEntity: InitiatingEntity.ADMIN,
    reasonAdmin: options.note,
    reasonUser: options.message,
    requestId: options.requestId ?? randomBase62(22),
    propagation: stages[options.until.toUpperCase()] ?? Propagation.COMMITTED,
  };
}

/**
 * Returns the output fields for a revocation's propagation. If `effective_within_ms` is missing,
 * there is no bound on how long a cache may accept the session.
 */
export function viewPropagation({
  achieved,
  effectiveWithin,
}: Pick<RevokeSessionResponse, "achieved" | "effectiveWithin">): Row {
  return {
    reached: enumName(Propagation, achieved),
    effective_within_ms: durationMs(effectiveWithin),
  };
}

export function viewSession(session: Session): Row {
  const { ended } = session;
  const { userAgent = "", ipAddress = "" } = session.device ?? {};
  return {
    session_id: session.sessionId,
    tenant_id: session.tenantId,
    subject: session.subject,
    state: enumName(SessionState, session.state),
    created_at: instantText(session.createdAt),
    last_seen_at: instantText(session.lastSeenAt),
    idle_expires_at: instantText(session.idleExpiresAt),
    absolute_expires_at: instantText(session.absoluteExpiresAt),
    policy: session.policy,
    client_id: session.clientId,
    device: session.device?.name === "" ? session.device.id : (session.device?.name ?? ""),
    browser: describeUserAgent(userAgent),
    user_agent: userAgent,
    ip_address: ipAddress,
    origin: session.origin,
    aal: session.aal,
    amr: session.amr,
    version: Number(session.version),
    ended_at: instantText(ended?.at),
    ended_reason: ended === undefined ? "" : enumName(RevocationReason, ended.reason),
    ended_by: ended === undefined ? "" : enumName(InitiatingEntity, ended.initiatingEntity),
    ended_message: ended?.reasonUser ?? "",
  };
}
