import {
  GetStatsRequest,
  RevokeAllSessionsRequest,
  SetIncidentModeRequest,
} from "@coatcheck/proto";
import { type Command, InvalidArgumentError } from "commander";

import { parseDuration } from "../../base/duration.js";
import { millisToDuration } from "../../codec/convert.js";
import { call } from "./connection.js";
import { CommandError, EXIT } from "./exit.js";
import type { Operator, Runner } from "./operator.js";
import { durationMs, instantText } from "./print.js";
import { causeFields, viewReach, withCause } from "./sessions.js";

/** Durations in ms. */
interface IncidentOptions {
  readonly lasts: number;
  readonly maxStaleness?: number;
  readonly stopCaching?: boolean;
  readonly stopCreating?: boolean;
}

/** Adds `incident`, `incident set|end|revoke-all`. */
export function addIncidentCommands(program: Command, run: Runner): void {
  const incident = program
    .command("incident")
    .description("whether an incident is running; tighten the deployment, or break the glass")
    .action(async () => {
      await run(printIncident);
    });
  incident
    .command("set")
    .description("start an incident, or replace the one that is running")
    .requiredOption("--lasts <duration>", "how long: 30m, 2h; at most 7d", durationArgument)
    .option("--max-staleness <duration>", "a smaller staleness bound: 1s", durationArgument)
    .option("--stop-caching", "every validation asks the authority")
    .option("--stop-creating", "no session is created")
    .action(async (options: IncidentOptions) => {
      requireMeasure(options);
      await run(async (operator) => {
        await setIncident(operator, options);
      });
    });
  incident
    .command("end")
    .description("end the incident now")
    .action(async () => {
      await run(async (operator) => {
        await setIncident(operator, { lasts: 0 });
      });
    });
  addRevokeAll(incident, run);
}

/** Refuses an incident that changes nothing: the authority would, in the words of the contract. */
function requireMeasure({ maxStaleness, stopCaching, stopCreating }: IncidentOptions): void {
  if (maxStaleness === undefined && stopCaching !== true && stopCreating !== true) {
    throw new CommandError(
      EXIT.usage,
      "Cannot start an incident without a measure: give --max-staleness, --stop-caching or " +
        "--stop-creating; incident end ends one",
    );
  }
}

function addRevokeAll(incident: Command, run: Runner): void {
  withCause(
    incident
      .command("revoke-all")
      .description("end every session of every tenant")
      .requiredOption("--confirm <words>", 'must say "revoke all sessions"'),
  ).action(async (options: Parameters<typeof causeFields>[0] & { readonly confirm: string }) => {
    await run(async ({ connection, print }) => {
      const { reason, reasonAdmin, reasonUser, requestId, propagation } = causeFields(options);
      const request = RevokeAllSessionsRequest.create({
        confirm: options.confirm,
        reason,
        reasonAdmin,
        reasonUser,
        requestId,
        propagation,
      });
      const revokeAll = connection.admin.revokeAllSessions.bind(connection.admin);
      const reply = await call(connection, revokeAll, request);
      print.one({
        partitions: reply.revisions.length,
        ...viewReach(reply),
      });
    });
  });
}

/** Prints the mode that this replica acts on. Another may have heard of it a moment before or after. */
async function printIncident({ connection, print }: Operator): Promise<void> {
  const getStats = connection.admin.getStats.bind(connection.admin);
  const { incident } = await call(connection, getStats, GetStatsRequest.create());
  print.one({
    running: incident !== undefined,
    max_staleness_ms: durationMs(incident?.maxStaleness),
    stop_caching: incident?.stopCaching,
    stop_creating: incident?.stopCreating,
    remaining_ms: durationMs(incident?.remaining),
  });
}

async function setIncident(
  { connection, print }: Operator,
  options: IncidentOptions,
): Promise<void> {
  const request = SetIncidentModeRequest.create({
    maxStaleness:
      options.maxStaleness === undefined ? undefined : millisToDuration(options.maxStaleness),
    stopCaching: options.stopCaching === true,
    stopCreating: options.stopCreating === true,
    lasts: millisToDuration(options.lasts),
  });
  const setMode = connection.admin.setIncidentMode.bind(connection.admin);
  const reply = await call(connection, setMode, request);
  print.one({
    running: reply.endsAt !== undefined,
    ends_at: instantText(reply.endsAt),
    effective_within_ms: durationMs(reply.effectiveWithin),
  });
}

/** Reads an option that is a duration, in ms. */
export function durationArgument(text: string): number {
  const millis = parseDuration(text);
  if (Number.isNaN(millis)) {
    throw new InvalidArgumentError("It must be a duration with a unit, such as 30s, 15m or 1h30m.");
  }
  return millis;
}
