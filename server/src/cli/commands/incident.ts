import type { Command } from "commander";

import { millisToDuration } from "../../session/codec/convert.ts";
import { durationArgument } from "../common/arguments.ts";
import type { CommandContext, Runner } from "../common/connection.ts";
import { CommandError, EXIT } from "../common/exit.ts";
import { durationMs, instantText } from "../common/print.ts";
import { causeFields, viewPropagation, withCauseOptions } from "./sessions.ts";

/** The options of `incident set`. Durations are in ms. */
interface IncidentOptions {
  readonly lasts: number;
  readonly maxStaleness?: number;
  readonly stopCaching?: boolean;
  readonly stopCreating?: boolean;
}

export function addIncidentCommands(program: Command, run: Runner): void {
  const incident = program.command("incident").action(async () => {
    await run(printIncident);
  });
  incident
    .command("set")
    .description(
      "turn on incident mode for all authority instances, replacing any current incident settings",
    )
    .requiredOption(
      "--lasts <duration>",
      "time until incident mode ends automatically, such as 30m or 2h; at most 7d (required)",
      durationArgument,
    )
    .option(
      "--max-staleness <duration>",
      "lower the longest time for which a cache may accept a revoked session, for example to 1s",
      durationArgument,
    )
    .option("--stop-caching", "turn off SDK caches, so that every validation calls the authority")
    .option("--stop-creating", "reject requests to create sessions, which blocks new logins")
    .action(async (options: IncidentOptions) => {
      requireRestriction(options);
      await run((context) => setIncident(context, options));
    });
  incident
    .command("end")
    .description("turn off incident mode now")
    .action(async () => {
      await run((context) => setIncident(context, { lasts: 0 }));
    });
  addRevokeAll(incident, run);
}

/**
 * Rejects incident mode without any restriction. The authority would reject it too, but its error
 * names request fields instead of options.
 */
function requireRestriction({ maxStaleness, stopCaching, stopCreating }: IncidentOptions): void {
  if (maxStaleness === undefined && stopCaching !== true && stopCreating !== true) {
    throw new CommandError(
      EXIT.usage,
      "Incident mode needs at least one of --max-staleness, --stop-caching and --stop-creating. " +
        'To turn it off, run "coatcheck incident end".',
    );
  }
}

function addRevokeAll(incident: Command, run: Runner): void {
  withCauseOptions(
    incident
      .command("revoke-all")
      .description("revoke every session of every tenant, which logs out all users")
      .requiredOption("--confirm <phrase>", 'must be exactly "revoke all sessions" (required)'),
  ).action(async (options: Parameters<typeof causeFields>[0] & { readonly confirm: string }) => {
    await run(async ({ call, print }) => {
      const request = { confirm: options.confirm, ...causeFields(options) };
      const reply = await call("revokeAllSessions", request);
      print.one({
        partitions: reply.revisions.length,
        ...viewPropagation(reply),
      });
    });
  });
}

/**
 * Prints the incident mode of one authority instance. Other instances may see a change slightly
 * earlier or later.
 */
async function printIncident({ call, print }: CommandContext): Promise<void> {
  const { incident } = await call("getStats", {});
  print.one({
    running: incident !== undefined,
    max_staleness_ms: durationMs(incident?.maxStaleness),
    stop_caching: incident?.stopCaching,
    stop_creating: incident?.stopCreating,
    remaining_ms: durationMs(incident?.remaining),
  });
}

async function setIncident(
  { call, print }: CommandContext,
  options: IncidentOptions,
): Promise<void> {
  const request = {
    maxStaleness:
      options.maxStaleness === undefined ? undefined : millisToDuration(options.maxStaleness),
    stopCaching: options.stopCaching === true,
    stopCreating: options.stopCreating === true,
    lasts: millisToDuration(options.lasts),
  };
  const reply = await call("setIncidentMode", request);
  print.one({
    running: reply.endsAt !== undefined,
    ends_at: instantText(reply.endsAt),
    effective_within_ms: durationMs(reply.effectiveWithin),
  });
}
