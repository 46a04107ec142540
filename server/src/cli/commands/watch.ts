import type { Command } from "commander";

import type { ConnectionOptions } from "../common/credentials.ts";
import { CommandError, EXIT } from "../common/exit.ts";
import type { Printer } from "../common/print.ts";

interface WatchFlags {
  readonly tenant: readonly string[];
  readonly limit?: string;
  readonly checkpoint?: string;
  readonly expiries?: true;
}

export function addWatchCommand(
  program: Command,
  authority: () => ConnectionOptions,
  printer: () => Printer,
): void {
  program
    .command("watch")
    .option("--tenant <tenant>", "print only events for this tenant; repeatable", collect, [])
    .option("--expiries", "also print the sessions that time out")
    .option("--limit <count>", "exit after this many events")
    .option(
      "--checkpoint <file>",
      "save the position in this file, and resume from it if it exists",
    )
    .action(async (flags: WatchFlags) => {
      const { sdkOptions } = await import("../common/credentials.ts");
      const connection = sdkOptions(authority());
      const limit = parseLimit(flags.limit);
      const { RENEWAL_LOGGER } = await import("../../configuration/renewal.ts");
      const { printEvents } = await import("../watch/watch-feed.ts");
      await printEvents(
        {
          ...connection,
          logger: RENEWAL_LOGGER,
          tenantIds: flags.tenant.length === 0 ? "*" : flags.tenant,
          clientName: "coatcheck-cli",
        },
        {
          print: printer(),
          limit,
          checkpointPath: flags.checkpoint,
          expiries: flags.expiries === true,
        },
      );
    });
}

function parseLimit(text: string | undefined): number {
  const limit = text === undefined ? Infinity : Number(text);
  if (limit >= 1) return limit;
  throw new CommandError(
    EXIT.usage,
    `--limit must be a number of at least 1, but it is "${String(text).slice(0, 64)}".`,
  );
}

function collect(value: string, previous: readonly string[]): readonly string[] {
  return [...previous, value];
}
