import type { RevokeTenantSessionsResponse, Session, Timestamp } from "@coatcheck/proto";
import { SessionState } from "@coatcheck/proto/internal/enums";
import { type Command, InvalidArgumentError, Option } from "commander";

import { systemClock } from "../../base/clock.ts";
import { isMalformedRange, parseRange, RANGE_FORMAT } from "../../session/codec/address-search.ts";
import { millisToTimestamp } from "../../session/codec/convert.ts";
import {
  echoInstant,
  INSTANT_HELP,
  parseCount,
  parseNonEmpty,
  parseTimeArgument,
} from "../common/arguments.ts";
import { runBulk, showProgress } from "../common/bulk.ts";
import type { CommandContext, Runner } from "../common/connection.ts";
import { CommandError, EXIT } from "../common/exit.ts";
import { confirmCount } from "../common/input.ts";
import { instantText, warn, warnNoMatch } from "../common/print.ts";
import {
  acceptAnySpelling,
  causeFields,
  type CauseOptions,
  DETAIL_COLUMNS,
  viewPropagation,
  viewSession,
  withCauseOptions,
} from "./sessions.ts";

/*
 * Commands for many sessions at once. `find` searches for sessions, and `revoke-listed` revokes
 * exactly the ids that it is given. `revoke-tenant` revokes a tenant's sessions in one call. Both
 * revoking commands make the operator type the number of sessions, which exposes a wrong tenant or
 * list.
 */

interface FindOptions {
  readonly tenant: string;
  readonly subject: string;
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

/** The number of pages between two progress lines, which is a few seconds of work. */
const PAGES_PER_PROGRESS_LINE = 200;

const STATES = ["active", "revoked", "expired", "any"];

/** The maximum number of sessions that one call returns or revokes. */
const BATCH_MAX = 256;

const CREATED_BEFORE = [
  "--created-before <instant>",
  "include only sessions created before this time, such as 2026-01-31T12:00:00Z, or 2h for two hours ago",
  parseCreatedBefore,
] as const;

const YES = ["--yes", "skip the prompt that asks you to type the number of sessions"] as const;

export function addBulkSessionCommands(sessions: Command, run: Runner): void {
  addFind(sessions, run);
  addBulkRevocations(sessions, run);
  addReencrypt(sessions, run);
}

function addFind(sessions: Command, run: Runner): void {
  sessions
    .command("find")
    .description("search for sessions that match all given filters; scans every stored session")
    .option("--tenant <tenant>", "include only sessions of this tenant", parseNonEmpty, "")
    .option(
      "--subject <subject>",
      "include only sessions of this subject (user); much faster with --tenant",
      parseNonEmpty,
      "",
    )
    .option("--client <client-id>", "include only sessions with this client id", parseNonEmpty, "")
    .option("--device <device-id>", "include only sessions with this device id", parseNonEmpty, "")
    .option(
      "--address <ip>",
      "include only sessions with this IP address in any notation, or in a range such as 203.0.113.0/24",
      parseAddressFilter,
      "",
    )
    .option(
      "--origin <origin>",
      "include only sessions with this origin, the label of the service or import that created them",
      parseNonEmpty,
      "",
    )
    .addOption(
      acceptAnySpelling(
        new Option("--state <state>", "include only sessions in this state")
          .choices(STATES)
          .default("active"),
      ),
    )
    .option(...CREATED_BEFORE)
    .addHelpText("after", INSTANT_HELP)
    .option("--limit <count>", "stop searching after about this many matches", parseCount, 1000)
    .option("--ids", "print only the session ids, one per line, as input for revoke-listed")
    .action(async (options: FindOptions) => {
      await run((context) => find(context, options));
    });
}

function addBulkRevocations(sessions: Command, run: Runner): void {
  withCauseOptions(
    sessions
      .command("revoke-listed")
      .description("revoke the sessions whose ids are listed in a file")
      .argument("<file>", 'file with one session id per line, or "-" for standard input')
      .option(
        "--tenant <tenant>",
        "revoke only sessions of this tenant; other ids count as not found",
        parseNonEmpty,
        "",
      )
      .option(...YES),
  ).action(async (file: string, options: ListedOptions) => {
    await run((context) => revokeListed(context, file, options));
  });
  withCauseOptions(
    sessions
      .command("revoke-tenant")
      .description("revoke all sessions of a tenant")
      .argument("<tenant>", "id of the tenant")
      .option("--client <client-id>", "revoke only sessions with this client id", parseNonEmpty, "")
      .option(...CREATED_BEFORE)
      .addHelpText("after", INSTANT_HELP)
      .option("--dry-run", "count the matching sessions without revoking them")
      .option(...YES),
  ).action(async (tenantId: string, options: TenantOptions) => {
    await run((context) => revokeTenant(context, tenantId, options));
  });
}

function addReencrypt(sessions: Command, run: Runner): void {
  sessions
    .command("reencrypt")
    .description(
      "re-encrypt stored session attributes with the current write key; safe to run again",
    )
    .option(
      "--to <key-id>",
      "id of the key to encrypt with; must equal write_key in the authority's configuration",
      parseNonEmpty,
    )
    .option(
      "--decrypt",
      "store the attributes unencrypted; the authority's configuration must have no write_key",
    )
    .option(
      "--resume <place>",
      "continue an interrupted run from the last --resume value that it printed",
      parseNonEmpty,
      "",
    )
    .action(async (options: ReencryptOptions) => {
      if ((options.to === undefined) === (options.decrypt === undefined)) {
        throw new CommandError(EXIT.usage, "Pass either --to <key-id> or --decrypt, but not both.");
      }
      await run((context) => reencrypt(context, options));
    });
}

async function reencrypt(
  { call, print }: CommandContext,
  options: ReencryptOptions,
): Promise<void> {
  const total = { rewritten: 0, unchanged: 0, unreadable: 0, contended: 0 };
  let pageToken = options.resume;
  let pages = 0;
  await runBulk({
    step: async () => {
      const page = await call("reencryptSessions", {
        keyId: options.to ?? "",
        pageToken,
      });
      total.rewritten += page.rewritten;
      total.unchanged += page.unchanged;
      total.unreadable += page.unreadable;
      total.contended += page.contended;
      pageToken = page.nextPageToken;
      // These lines stay on the screen, so that the cursor is known even after SIGKILL.
      if (pageToken !== "" && pages % PAGES_PER_PROGRESS_LINE === 0) {
        const left = `${page.partitionsLeft} of 16 partitions left`;
        process.stderr.write(
          `${total.rewritten} sessions rewritten, ${left}; if interrupted, continue with --resume ${pageToken}\n`,
        );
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
    throw new CommandError(
      EXIT.failed,
      `Some sessions were not rewritten: ${total.unreadable} could not be decrypted with the authority's keys, ` +
        `and ${total.contended} were being updated concurrently. Do not remove any key yet. ` +
        "Add any missing key to the configuration, and run the command again.",
    );
  }
}

async function find({ call, print }: CommandContext, options: FindOptions): Promise<void> {
  const states: Readonly<Record<string, SessionState>> = SessionState;
  const found = new Map<string, Session>();
  if (options.address !== "" && parseRange(options.address) === undefined) {
    warn("--address is not an IP address or range, so it matches only the identical string.");
  }
  let pageToken = "";
  do {
    const page = await call("findSessions", {
      tenantId: options.tenant,
      subject: options.subject,
      clientId: options.client,
      deviceId: options.device,
      ipAddress: options.address,
      origin: options.origin,
      state: states[options.state.toUpperCase()] ?? SessionState.UNSPECIFIED,
      createdBefore: options.createdBefore,
      pageSize: Math.min(BATCH_MAX, options.limit - found.size),
      pageToken,
    });
    for (const session of page.sessions) found.set(session.sessionId, session);
    pageToken = page.nextPageToken;
    showProgress(
      `${found.size} sessions found, ${page.partitionsLeft} of 16 partitions left to search`,
    );
  } while (pageToken !== "" && found.size < options.limit);
  showProgress("");
  if (options.ids === true) {
    for (const sessionId of found.keys()) print.line({ session_id: sessionId }, sessionId);
  } else {
    const columns = columnsOf(options);
    const details = [...DETAIL_COLUMNS, "origin"];
    print.list(columns, [...found.values()].map(viewSession), {
      columns: columns.filter((name) => !details.includes(name)),
      details: details.filter((name) => columns.includes(name)),
    });
  }
  if (pageToken !== "") {
    process.stderr.write(
      `The search stopped at --limit ${options.limit}, and more sessions may match. Raise the limit to see them.\n`,
    );
  }
}

/** Omits the columns that a filter fixes, because they would be the same in every row. */
function columnsOf({ tenant, subject, client, state }: FindOptions): readonly string[] {
  return [
    "session_id",
    ...(tenant === "" ? ["tenant_id"] : []),
    ...(subject === "" ? ["subject"] : []),
    ...(client === "" ? ["client_id"] : []),
    "device",
    "origin",
    ...(state === "active" ? [] : ["state"]),
    "created_at",
    "last_seen_at",
    "ip_address",
    "browser",
  ];
}

async function revokeTenant(
  { call, print }: CommandContext,
  tenantId: string,
  options: TenantOptions,
): Promise<void> {
  const request = {
    tenantId,
    clientId: options.client,
    createdBefore: options.createdBefore,
    ...causeFields(options),
  };
  const dryRun = { ...request, dryRun: true };
  // A filtered count can come from a sample, and only a dry run reports whether it does.
  const isFiltered = options.client !== "" || options.createdBefore !== undefined;
  let counted: RevokeTenantSessionsResponse | undefined;
  if (options.dryRun === true || options.yes !== true) {
    counted = await call("revokeTenantSessions", dryRun);
    const { matchedEstimate, sampled } = counted;
    if (options.dryRun === true) {
      print.one({ tenant_id: tenantId, matched: Number(matchedEstimate), is_estimate: sampled });
      return;
    }
    await confirmCount(matchedEstimate, {
      prefix: sampled ? "about " : "",
      suffix: ` of tenant ${tenantId}`,
    });
  } else if (isFiltered) {
    // A failed count must not prevent the revocation.
    counted = await call("revokeTenantSessions", dryRun).catch(() => undefined);
  }
  const reply = await call("revokeTenantSessions", request);
  print.one({
    tenant_id: tenantId,
    revoked_estimate: Number(reply.matchedEstimate),
    partitions: reply.revisions.length,
    ...viewPropagation(reply),
  });
  if (reply.matchedEstimate > 0n) return;
  if (isFiltered && (counted?.sampled !== false || counted.matchedEstimate > 0n)) {
    warn(
      "Cannot tell whether any session matched, because the count of 0 may come from a sample. The revocation applies to every match. Check the filters.",
    );
    return;
  }
  const before = instantText(options.createdBefore);
  warnNoMatch("active session", {
    tenant: tenantId,
    client: options.client,
    "created before": before,
  });
}

async function revokeListed(
  { call, print }: CommandContext,
  file: string,
  options: ListedOptions,
): Promise<void> {
  if (file === "-" && options.yes !== true) {
    throw new CommandError(
      EXIT.usage,
      "Cannot ask for confirmation while reading session ids from standard input. Pass --yes, or put the ids in a file.",
    );
  }
  const { readSessionIds } = await import("../common/session-list.ts");
  const sessionIds = readSessionIds(file);
  if (options.yes !== true) await confirmCount(BigInt(sessionIds.length));
  const cause = causeFields(options);
  const total = { revoked: 0, already_revoked: 0, not_found: 0 };
  let propagationFields = {};
  let processedCount = 0;
  await runBulk({
    step: async () => {
      const batch = sessionIds.slice(processedCount, processedCount + BATCH_MAX);
      if (batch.length === 0) return false;
      const request = { tenantId: options.tenant, sessionIds: batch, ...cause };
      const reply = await call("batchRevokeSessions", request);
      total.revoked += reply.revoked;
      total.already_revoked += reply.alreadyRevoked;
      total.not_found += reply.notFound;
      propagationFields = viewPropagation(reply);
      processedCount += batch.length;
      showProgress(
        `${processedCount} of ${sessionIds.length} session ids processed`,
        processedCount,
      );
      return processedCount < sessionIds.length;
    },
    report: () => {
      const remaining = sessionIds.length - processedCount;
      print.one({ ...total, ...(remaining > 0 && { remaining }), ...propagationFields });
    },
    howToFinish: () =>
      `${processedCount} of ${sessionIds.length} session ids were processed. It is safe to run the command again.`,
  });
  if (sessionIds.length === 0) warn("The list has no session ids, so no session was revoked.");
  if (total.not_found > 0) {
    const inTenant = options.tenant === "" ? "" : ` in tenant ${JSON.stringify(options.tenant)}`;
    warn(`${total.not_found} of ${sessionIds.length} session ids matched no session${inTenant}.`);
  }
}

function parseAddressFilter(text: string): string {
  if (isMalformedRange(text)) throw new InvalidArgumentError(`It must be ${RANGE_FORMAT}.`);
  return parseNonEmpty(text);
}

function parseCreatedBefore(text: string): Timestamp {
  const moment = parseTimeArgument(text);
  const atMs =
    "agoMs" in moment ? Math.max(0, Math.floor(systemClock.wallMs()) - moment.agoMs) : moment.atMs;
  echoInstant("--created-before", atMs);
  return millisToTimestamp(atMs);
}
