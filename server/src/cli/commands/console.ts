import { once } from "node:events";

import { type Command, InvalidArgumentError } from "commander";

import type { ConsoleOptions } from "../../console/console.ts";
import type { ConnectionOptions } from "../common/credentials.ts";
import { CommandError, EXIT } from "../common/exit.ts";
import { untilStopped } from "../common/long-running.ts";
import type { Printer } from "../common/print.ts";

interface ConsoleFlags {
  readonly port?: number;
  readonly tenant?: string;
  readonly demo?: boolean;
}

interface Globals {
  readonly authorities: readonly ConnectionOptions[];
  readonly print: Printer;
}

interface LaunchOptions extends Globals, Pick<ConsoleOptions, "port" | "tenant" | "sampleUsers"> {
  readonly serviceKey: string | undefined;
}

export function addConsoleCommand(program: Command, globals: () => Globals): void {
  program
    .command("console")
    .option("--port <port>", "port on 127.0.0.1; by default, any free port", portArgument)
    .option("--tenant <tenant>", "tenant that the console's forms start with")
    .option("--demo", "use a temporary in-memory authority with sample traffic, and no real one")
    .action(async ({ port = 0, tenant = "", demo = false }: ConsoleFlags) => {
      const { readServiceKey } = await import("../common/credentials.ts");
      const common = { ...globals(), port };
      // The read can block on a pipe, and a signal with a listener would not interrupt it.
      const serviceKey = demo ? undefined : readServiceKey();
      await untilStopped(async (stop) => {
        if (demo) await runDemo(common, stop);
        else await run({ ...common, tenant, sampleUsers: [], serviceKey }, stop);
      });
    });
}

async function runDemo(
  common: Pick<LaunchOptions, "port" | "print">,
  stop: AbortSignal,
): Promise<void> {
  common.print.note("Starting a demo with sample data in memory. It uses no other authority.");
  const { startDemo } = await import("../../console/demo.ts");
  const demo = await startDemo();
  try {
    const { target, serviceKey, tenant, sampleUsers } = demo;
    const authorities = [{ target, hasOwnKey: true }];
    await run({ ...common, authorities, serviceKey, tenant, sampleUsers }, stop);
  } finally {
    await demo.close();
  }
}

async function run(
  { print, serviceKey, ...launch }: LaunchOptions,
  stop: AbortSignal,
): Promise<void> {
  const { startConsole } = await import("../../console/console.ts");
  const { addressOf } = await import("../../console/instances.ts");
  const { connect } = await import("../common/connection.ts");
  const { sdkOptions } = await import("../common/credentials.ts");
  const distinct = new Map(
    launch.authorities.flatMap(splitList).map((authority) => [addressOf(authority), authority]),
  );
  const authorities = [...distinct.values()].map((options) => ({
    watch: sdkOptions(options, serviceKey),
    instance: connect(options, serviceKey),
  }));
  let intro = "Open the console with this link, which works once. Press Ctrl-C to stop.";
  function onLink(url: string): void {
    print.note(intro);
    print.line({ url }, `  ${url}`);
    intro = "The link was used. To open the console in another browser, use this one:";
  }
  try {
    const running = await startConsole({ ...launch, authorities, onLink }).catch(
      rethrowListenError,
    );
    if (!stop.aborted) await once(stop, "abort");
    await running.close();
  } finally {
    for (const { instance } of authorities) instance.close();
  }
}

/** A channel to an `ipv4:` or `ipv6:` list calls only one instance, so each gets its own. */
function splitList(options: ConnectionOptions): ConnectionOptions[] {
  const [scheme] = /^ipv[46]:/.exec(options.target) ?? [];
  const addresses = options.target.slice(scheme?.length).match(/[^,]+/g);
  if (scheme === undefined || addresses === null) return [options];
  return addresses.map((address) => ({ ...options, target: scheme + address }));
}

function rethrowListenError(error: unknown): never {
  if (!(error instanceof Error) || !("syscall" in error) || error.syscall !== "listen") throw error;
  throw new CommandError(
    EXIT.usage,
    `Cannot start the console: ${error.message}. Pass another --port, or omit it.`,
  );
}

function portArgument(text: string): number {
  if (/^\d{1,5}$/.test(text) && Number(text) <= 65_535) return Number(text);
  throw new InvalidArgumentError(
    "It must be a port up to 65535. The console listens only on 127.0.0.1.",
  );
}
