import type { EraseSubjectResponse, ExportedSession, Session } from "@coatcheck/proto";
import { Propagation } from "@coatcheck/proto/internal/enums";
import type { Command } from "commander";

import { randomBase62 } from "../../base/random.ts";
import { printable, printableJson } from "../../base/sanitize.ts";
import { runBulk, showProgress } from "../common/bulk.ts";
import type { CommandContext, Runner } from "../common/connection.ts";
import { CommandError, EXIT } from "../common/exit.ts";
import { confirm } from "../common/input.ts";
import { instantText, revisionText, type Row } from "../common/print.ts";
import { viewEvent } from "./audit.ts";
import { viewPropagation, viewSession } from "./sessions.ts";

interface Subject {
  readonly tenantId: string;
  readonly subject: string;
}

interface EraseOptions {
  readonly note: string;
  readonly yes?: boolean;
}

const ERASE_PAGE_SIZE = 1000;

const TENANT = ["<tenant>", "id of the tenant"] as const;
const SUBJECT = ["<subject>", "id of the user"] as const;

export function addSubjectCommands(program: Command, run: Runner): void {
  const subjects = program.command("subjects");
  subjects
    .command("export")
    .description("print a subject's active and ended sessions and audit events as JSON")
    .argument(...TENANT)
    .argument(...SUBJECT)
    .action(async (tenantId: string, subject: string) => {
      await run((context) => exportSubject(context, { tenantId, subject }));
    });
  subjects
    .command("erase")
    .description(
      "revoke a subject's sessions, delete their records, and print when the audit trail and the revocation log will no longer name the subject",
    )
    .argument(...TENANT)
    .argument(...SUBJECT)
    .option("--note <text>", "explanation to record in the audit trail", "")
    .option("--yes", "do not ask for confirmation")
    .action(async (tenantId: string, subject: string, { note, yes }: EraseOptions) => {
      if (yes !== true) {
        const user = printable(`${JSON.stringify(subject)} in ${JSON.stringify(tenantId)}`);
        await confirm(`This will revoke and permanently delete the sessions of ${user}.`, "erase");
      }
      await run((context) => eraseSubject(context, { tenantId, subject }, note));
    });
}

async function exportSubject({ call }: CommandContext, user: Subject): Promise<void> {
  const sessions = new Map<string | undefined, ExportedSession>();
  const events: Row[] = [];
  let pageToken = "";
  try {
    do {
      const page = await call("exportSubject", { ...user, pageToken });
      for (const exported of page.sessions) sessions.set(exported.session?.sessionId, exported);
      events.push(...page.auditEvents.map(viewEvent));
      pageToken = page.nextPageToken;
      const progress = `${sessions.size} sessions and ${events.length} audit events read`;
      showProgress(progress, sessions.size + events.length);
    } while (pageToken !== "");
  } finally {
    showProgress("");
  }
  const document = {
    tenant_id: user.tenantId,
    subject: user.subject,
    sessions: [...sessions.values()].map(viewExported),
    audit_events: events,
  };
  console.log(printableJson(JSON.stringify(document, undefined, 2)));
  if ([...sessions.values()].some(({ unreadable }) => unreadable)) {
    throw new CommandError(
      EXIT.failed,
      'The export lacks attributes of the sessions marked "unreadable", because the authority has no key for them. Add the key to encryption.keys, and export again.',
    );
  }
}

function viewExported({ session, history, ...rest }: ExportedSession): object {
  return {
    ...(session && { ...viewSession(session), ...viewPersonalData(session) }),
    recorded_uses: Number(rest.recordedUses),
    history: history?.entries.map(({ version, updatedAt, attributes }) => ({
      version: Number(version),
      updated_at: instantText(updatedAt),
      attributes: Object.fromEntries(attributes),
    })),
    private_attribute_names: rest.privateAttributeNames,
    unreadable: rest.unreadable,
  };
}

function viewPersonalData({ device, provider, ...session }: Session): object {
  return {
    authenticated_at: instantText(session.authenticatedAt),
    actor: session.actor,
    device_id: device?.id ?? "",
    device_name: device?.name ?? "",
    replaces_session_id: session.replacesSessionId,
    provider: provider && {
      issuer: provider.issuer,
      client_id: provider.clientId,
      subject: provider.subject,
      session_id: provider.sessionId,
      issued_at: instantText(provider.issuedAt),
    },
    attributes: Object.fromEntries(session.attributes),
  };
}

async function eraseSubject(
  { call, print }: CommandContext,
  user: Subject,
  reasonAdmin: string,
): Promise<void> {
  const request = {
    ...{ ...user, reasonAdmin, requestId: randomBase62(22), pageSize: ERASE_PAGE_SIZE },
    // A failover to a Redis replica that lacks the deletions would bring the records back.
    propagation: Propagation.REPLICATED,
  };
  const total = { sessions_erased: 0, newer_sessions: 0 };
  let page: EraseSubjectResponse | undefined;
  await runBulk({
    step: async () => {
      page = await call("eraseSubject", {
        ...request,
        pageToken: page?.nextPageToken ?? "",
      });
      total.sessions_erased += Number(page.sessionsErased);
      total.newer_sessions += Number(page.newerSessions);
      showProgress(`${total.sessions_erased} sessions erased`, total.sessions_erased);
      return page.nextPageToken !== "";
    },
    report: () => {
      print.one({
        subject: user.subject,
        ...total,
        ...(page?.completeAt && {
          revision: revisionText(page.revision),
          ...viewPropagation(page),
          complete_at: instantText(page.completeAt),
        }),
      });
    },
    howToFinish: () => "The erasure is incomplete. To finish it, run the command again.",
  });
  if (total.newer_sessions > 0) {
    throw new CommandError(
      EXIT.failed,
      "The erasure is incomplete, because the subject logged in again while it ran. Disable the account, and run the command again.",
    );
  }
  if (total.sessions_erased === 0) {
    process.stderr.write(
      "No stored session was found. If you expected some, check the tenant and the subject, which must match exactly.\n",
    );
  }
  print.note(
    `The audit trail and the revocation log may name the subject until ${instantText(page?.completeAt)}. Exported files, backups and Redis's append-only file are not changed.`,
  );
}
