import type { GetStatsRequest, PeriodStats, Watcher } from "@coatcheck/proto";
import { RevocationReason, ValidationOutcome } from "@coatcheck/proto/internal/enums";
import type { Command } from "commander";

import { parseCount } from "../common/arguments.ts";
import { runBulk } from "../common/bulk.ts";
import type { CommandContext, Runner } from "../common/connection.ts";
import { CommandError, EXIT } from "../common/exit.ts";
import { durationMs, enumName, instantText, revisionText, type Row } from "../common/print.ts";

const PERIOD_COLUMNS = [
  "day",
  "created",
  "rejected",
  "revoked",
  "expired",
  "peak",
  "subjects",
  "average_s",
];

export function addAdminCommands(program: Command, run: Runner): void {
  program
    .command("stats")
    .option(
      "--days <count>",
      "show statistics for this many days (UTC), including today; at most 31",
      parseCount,
    )
    .option(
      "--tenant <tenant>",
      "show statistics for this tenant only; covers today unless --days is set",
    )
    .action(async ({ days, tenant }: { readonly days?: number; readonly tenant?: string }) => {
      await run(async (context) => {
        if (days === undefined && tenant === undefined) await printStats(context);
        else await printPeriod(context, { days: days ?? 1, tenantId: tenant ?? "" });
      });
    });
  program
    .command("reap")
    .option("--once", "run only one cleanup round, even if more work remains")
    .action(async ({ once = false }: { readonly once?: boolean }) => {
      await run((context) => reap(context, once));
    });
  program.command("watchers").action(async () => {
    await run(printWatchers);
  });
}

async function printStats({ call, print }: CommandContext): Promise<void> {
  const stats = await call("getStats", {});
  const outcomes: Record<string, number> = {};
  for (const { outcome, count } of stats.outcomes) {
    outcomes[`outcome_${enumName(ValidationOutcome, outcome)}`] = Number(count);
  }
  print.one({
    server_version: stats.serverVersion,
    deployment_id: stats.deploymentId,
    store: stats.store,
    uptime_ms: durationMs(stats.uptime),
    max_staleness_ms: durationMs(stats.maxStaleness),
    sessions_created: Number(stats.sessionsCreated),
    events_appended: Number(stats.eventsAppended),
    watchers: stats.watchers,
    syncs: Number(stats.syncs),
    incident: stats.incident !== undefined,
    ...outcomes,
    heads: stats.heads.map(revisionText),
  });
}

async function printPeriod(
  { call, print }: CommandContext,
  request: GetStatsRequest,
): Promise<void> {
  const { period, days, activeSessions } = await call("getStats", request);
  if (period === undefined)
    throw new CommandError(EXIT.failed, "The authority sent no statistics.");
  const active = Number(activeSessions);
  print.list(PERIOD_COLUMNS, [
    ...days.map(viewPeriod),
    { ...viewPeriod(period), day: "all", active },
  ]);
  print.note(
    `Active sessions now: ${active}. Add --json for revocation reasons and a histogram of session durations.`,
  );
  if (period.partial) {
    print.note(
      "The counts may be too low, because on at least one day there were more tenants than the authority keeps separate statistics for.",
    );
  }
}

function viewPeriod(stats: PeriodStats): Row {
  const details = [
    ...stats.revoked.map(
      ({ reason, count }) =>
        [`revoked_${enumName(RevocationReason, reason)}`, Number(count)] as const,
    ),
    ...stats.durations.map(
      ({ upTo, count }) =>
        [
          upTo === undefined ? "lasted_longer" : `lasted_up_to_${Number(upTo.seconds)}s`,
          Number(count),
        ] as const,
    ),
  ];
  return {
    day: instantText(stats.from).slice(0, 10),
    created: Number(stats.created),
    rejected: Number(stats.rejected),
    ended: Number(stats.ended),
    revoked: stats.revoked.reduce((sum, { count }) => sum + Number(count), 0),
    expired: Number(stats.expiredIdle + stats.expiredAbsolute),
    expired_idle: Number(stats.expiredIdle),
    expired_absolute: Number(stats.expiredAbsolute),
    peak: Number(stats.peakSessions),
    subjects: Number(stats.uniqueSubjects),
    average_s: stats.averageDuration && Number(stats.averageDuration.seconds),
    partial: stats.partial,
    ...Object.fromEntries(details),
  };
}

async function reap({ call, print }: CommandContext, isOnce: boolean): Promise<void> {
  let removed = 0;
  let more = true;
  await runBulk({
    step: async () => {
      const round = await call("reapSessions", {});
      removed += Number(round.removed);
      ({ more } = round);
      return more && !isOnce;
    },
    report: () => {
      print.one({ removed, more });
    },
    howToFinish: () => "Run the command again to finish.",
  });
}

async function printWatchers({ call, print }: CommandContext): Promise<void> {
  const watchers: Watcher[] = [];
  let pageToken = "";
  do {
    const page = await call("listWatchers", { pageToken });
    watchers.push(...page.watchers);
    pageToken = page.nextPageToken;
  } while (pageToken !== "");
  const rows = watchers.toSorted(byLag).map((watcher) => ({
    client: watcher.clientName,
    instance: watcher.instanceId,
    sdk_version: watcher.sdkVersion,
    streaming: watcher.streaming,
    lag_events: Number(watcher.lagEvents),
    last_sync_ms: durationMs(watcher.lastSyncAge),
    stale_allowed: watcher.staleAllowed,
    stale_accepts: Number(watcher.staleAccepts),
    caller: watcher.caller,
  }));
  print.list(Object.keys(rows[0] ?? {}), rows);
}

/** Sorts watchers by lag, largest first, and then by the time since their last Sync. */
function byLag(a: Watcher, b: Watcher): number {
  const lag = Number(b.lagEvents) - Number(a.lagEvents);
  return lag === 0 ? (durationMs(b.lastSyncAge) ?? 0) - (durationMs(a.lastSyncAge) ?? 0) : lag;
}
