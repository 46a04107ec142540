import {
  BatchRevokeSessionsRequest,
  FindSessionsRequest,
  RevokeTenantSessionsRequest,
  type Session,
  SessionState,
  type Timestamp,
} from "@coatcheck/proto";
import { type Command, InvalidArgumentError, Option } from "commander";

import { systemClock } from "../../base/clock.js";
import { millisToTimestamp } from "../../codec/convert.js";
import { parseCount } from "./audit.js";
import { runBulk, showProgress } from "./bulk.js";
import { call } from "./connection.js";
import { CommandError, EXIT } from "./exit.js";
import { confirmCount } from "./input.js";
import { echoInstant, INSTANT_HELP, parseMoment } from "./moment.js";
import type { Operator, Runner } from "./operator.js";
import { readSessionIds } from "./session-list.js";
import {
  causeFields,
  type CauseOptions,
  inAnySpelling,
  viewReach,
  viewSession,
  withCause,
} from "./sessions.js";

/*
 * Commands about sessions that nobody can name one by one. `find` shows them, and `revoke-listed`
 * ends what it has shown and nothing else; `revoke-tenant` ends them at once, however many. Both
 * say a number first, and want it back: whoever mistook the tenant or the list sees it there.
 */

interface FindOptions {
  readonly tenant: string;
  readonly client: string;
  readonly device: string;
  readonly address: string;
  readonly origin: string;
  readonly state: string;
  readonly createdBefore?: Timestamp;
  readonly limit: number;
  readonly ids?: boolean;
}

interface TenantOptions extends CauseOptions {
  readonly client: string;
  readonly createdBefore?: Timestamp;
  readonly dryRun?: boolean;
  readonly yes?: boolean;
}

interface ListedOptions extends CauseOptions {
  readonly tenant: string;
  readonly yes?: boolean;
}

interface ReencryptOptions {
  readonly to?: string;
  readonly decrypt?: boolean;
  readonly resume: string;
}

/** The pages between two lines that say where to resume: some seconds of work. */
const PAGES_A_LINE = 200;

const STATES = ["active", "revoked", "expired", "any"];

/** The most sessions that one call returns, or ends. */
const BATCH_MAX = 256;

const CREATED_BEFORE = [
  "--created-before <instant>",
  "only older ones: 2026-01-31T12:00:00Z, or 2h ago",
  parseCreatedBefore,
] as const;

/** Adds `find`, `revoke-listed` and `revoke-tenant` to the commands of sessions. */
export function addManySessionCommands(sessions: Command, run: Runner): void {
  sessions
    .command("find")
    .description("sessions by what is known of them; looks at every one there is")
    .option("--tenant <tenant>", "only of this tenant", parseName, "")
    .option("--client <client-id>", "only of this client", parseName, "")
    .option("--device <device-id>", "only on this device", parseName, "")
    .option("--address <ip>", "only on a device with this address", parseName, "")
    .option("--origin <origin>", "only created by this service and instance", parseName, "")
    .addOption(
      inAnySpelling(
        new Option("--state <state>", "only in this state").choices(STATES).default("active"),
      ),
    )
    .option(...CREATED_BEFORE)
    .addHelpText("after", INSTANT_HELP)
    .option("--limit <count>", "at most so many", parseCount, 1000)
    .option("--ids", "print the ids alone, for revoke-listed")
    .action(async (options: FindOptions) => {
      await run(async (operator) => {
        await find(operator, options);
      });
    });
  withCause(
    sessions
      .command("revoke-listed <file>")
      .description("end the sessions whose ids a file has, one on a line; - is standard input")
      .option("--tenant <tenant>", "only those of this tenant", parseName, "")
      .option("--yes", "do not ask the number back"),
  ).action(async (file: string, options: ListedOptions) => {
    await run(async (operator) => {
      await revokeListed(operator, file, options);
    });
  });
  withCause(
    sessions
      .command("revoke-tenant <tenant>")
      .description("end all sessions of a tenant")
      .option("--client <client-id>", "only those of this client", parseName, "")
      .option(...CREATED_BEFORE)
      .addHelpText("after", INSTANT_HELP)
      .option("--dry-run", "only count them")
      .option("--yes", "do not ask the number back"),
  ).action(async (tenantId: string, options: TenantOptions) => {
    await run(async (operator) => {
      await revokeTenant(operator, tenantId, options);
    });
  });
}

/** Adds `reencrypt` to the commands of sessions. */
export function addReencryptCommand(sessions: Command, run: Runner): void {
  sessions
    .command("reencrypt")
    .description("write stored attributes anew under the present key; can be repeated")
    .option("--to <key-id>", "the write_key of the configuration", parseName)
    .option("--decrypt", "write them in plain: the configuration has no write_key")
    .option("--resume <place>", "go on where an earlier run said that it was", parseName, "")
    .action(async (options: ReencryptOptions) => {
      if ((options.to === undefined) === (options.decrypt === undefined)) {
        throw new CommandError(EXIT.usage, "Give one of --to and --decrypt");
      }
      await run(async (operator) => {
        await reencrypt(operator, options);
      });
    });
}

async function reencrypt(
  { connection, print }: Operator,
  options: ReencryptOptions,
): Promise<void> {
  const rewrite = connection.admin.reencryptSessions.bind(connection.admin);
  const total = { rewritten: 0, unchanged: 0, unreadable: 0, contended: 0 };
  let pageToken = options.resume;
  let pages = 0;
  await runBulk({
    step: async () => {
      const page = await call(connection, rewrite, { keyId: options.to ?? "", pageToken });
      total.rewritten += page.rewritten;
      total.unchanged += page.unchanged;
      total.unreadable += page.unreadable;
      total.contended += page.contended;
      pageToken = page.nextPageToken;
      // These lines stay on the screen, so that the cursor is known even after SIGKILL.
      if (pageToken !== "" && pages % PAGES_A_LINE === 0) {
        const left = `${page.partitionsLeft} of 16 parts left`;
        process.stderr.write(`${total.rewritten} rewritten, ${left}: --resume ${pageToken}\n`);
      }
      pages += 1;
      return pageToken !== "";
    },
    report: () => {
      print.one(total);
    },
    howToFinish: () =>
      `To finish, run the command again${pageToken === "" ? "." : ` with --resume ${pageToken}`}`,
  });
  if (total.unreadable + total.contended > 0) {
    throw new CommandError(EXIT.failed, "Not all were rewritten: keep every key, and run it again");
  }
}

async function find({ connection, print }: Operator, options: FindOptions): Promise<void> {
  const search = connection.admin.findSessions.bind(connection.admin);
  const states: Readonly<Record<string, SessionState>> = SessionState;
  const found = new Map<string, Session>();
  let pageToken = "";
  do {
    const request = FindSessionsRequest.create({
      tenantId: options.tenant,
      clientId: options.client,
      deviceId: options.device,
      ipAddress: options.address,
      origin: options.origin,
      state: states[options.state.toUpperCase()] ?? SessionState.UNSPECIFIED,
      createdBefore: options.createdBefore,
      pageSize: Math.min(BATCH_MAX, options.limit - found.size),
      pageToken,
    });
    const page = await call(connection, search, request);
    for (const session of page.sessions) found.set(session.sessionId, session);
    pageToken = page.nextPageToken;
    showProgress(`${found.size} found, ${page.partitionsLeft} of 16 parts to search`);
  } while (pageToken !== "" && found.size < options.limit);
  showProgress("");
  if (options.ids === true) {
    for (const sessionId of found.keys()) print.line({ session_id: sessionId }, sessionId);
  } else {
    print.list(columnsOf(options), [...found.values()].map(viewSession));
  }
  if (pageToken !== "") {
    process.stderr.write(`There may be more: a larger --limit than ${options.limit} shows them\n`);
  }
}

/** The columns that differ: a fact that was asked for is the same in every row. */
function columnsOf({ tenant, client, state }: FindOptions): readonly string[] {
  return [
    "session_id",
    ...(tenant === "" ? ["tenant_id"] : []),
    "subject",
    ...(client === "" ? ["client_id"] : []),
    "device",
    "origin",
    ...(state === "active" ? [] : ["state"]),
    "created_at",
  ];
}

async function revokeTenant(
  { connection, print }: Operator,
  tenantId: string,
  options: TenantOptions,
): Promise<void> {
  const revoke = connection.sessions.revokeTenantSessions.bind(connection.sessions);
  const request = RevokeTenantSessionsRequest.create({
    tenantId,
    clientId: options.client,
    createdBefore: options.createdBefore,
    ...causeFields(options),
  });
  if (options.dryRun === true || options.yes !== true) {
    const { matchedEstimate, sampled } = await call(connection, revoke, {
      ...request,
      dryRun: true,
    });
    if (options.dryRun === true) {
      print.one({ tenant_id: tenantId, matched: Number(matchedEstimate), is_estimate: sampled });
      return;
    }
    const about = sampled ? "about " : "";
    await confirmCount(`${about}${matchedEstimate} sessions of ${tenantId}`, matchedEstimate);
  }
  const reply = await call(connection, revoke, request);
  print.one({
    tenant_id: tenantId,
    revoked_estimate: Number(reply.matchedEstimate),
    partitions: reply.revisions.length,
    ...viewReach(reply),
  });
}

async function revokeListed(
  { connection, print }: Operator,
  file: string,
  options: ListedOptions,
): Promise<void> {
  if (file === "-" && options.yes !== true) {
    throw new CommandError(EXIT.usage, "Cannot ask: standard input has the ids. Give --yes");
  }
  const sessionIds = readSessionIds(file);
  if (options.yes !== true)
    await confirmCount(`${sessionIds.length} sessions`, BigInt(sessionIds.length));
  const revoke = connection.admin.batchRevokeSessions.bind(connection.admin);
  const { reason, reasonUser, reasonAdmin, propagation, requestId } = causeFields(options);
  const cause = { reason, reasonUser, reasonAdmin, propagation, requestId };
  const total = { revoked: 0, already_revoked: 0, not_found: 0 };
  let reach = {};
  let done = 0;
  await runBulk({
    step: async () => {
      const batch = sessionIds.slice(done, done + BATCH_MAX);
      if (batch.length === 0) return false;
      const request = { tenantId: options.tenant, sessionIds: batch, ...cause };
      const reply = await call(connection, revoke, BatchRevokeSessionsRequest.create(request));
      total.revoked += reply.revoked;
      total.already_revoked += reply.alreadyRevoked;
      total.not_found += reply.notFound;
      reach = viewReach(reply);
      done += batch.length;
      showProgress(`${done} of ${sessionIds.length}`);
      return done < sessionIds.length;
    },
    report: () => {
      const remaining = sessionIds.length - done;
      print.one({ ...total, ...(remaining > 0 && { remaining }), ...reach });
    },
    howToFinish: () =>
      `${done} of ${sessionIds.length} ids are done. It is safe to run the command again.`,
  });
}

/** Refuses an empty text, as a variable that is not set gives it: it would mean all sessions. */
export function parseName(text: string): string {
  if (text === "") throw new InvalidArgumentError("It must not be empty.");
  return text;
}

function parseCreatedBefore(text: string): Timestamp {
  const moment = parseMoment(text);
  const atMs =
    "agoMs" in moment ? Math.max(0, Math.floor(systemClock.wallMs()) - moment.agoMs) : moment.atMs;
  echoInstant("--created-before", atMs);
  return millisToTimestamp(atMs);
}
