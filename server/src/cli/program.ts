import { Command, CommanderError, Option } from "commander";

import { SERVER_VERSION } from "../base/version.ts";
import { flattenQuotedValues } from "../configuration/environment/command-variables.ts";
import { DEFAULT_ADDRESS } from "../configuration/environment/health-variables.ts";
import { writeFatal } from "../telemetry/output.ts";
import type { Runner } from "./common/connection.ts";
import type { ConnectionOptions } from "./common/credentials.ts";
import { environmentFileOption } from "./common/environment-file.ts";
import { CommandError, EXIT, type ExitCode } from "./common/exit.ts";
import { HELP_FORMAT, paragraphs } from "./common/help.ts";
import { createPrinter, nonBlockingPrinter, type Printer } from "./common/print.ts";
import { DESCRIPTIONS, SUMMARIES } from "./summaries.ts";

/*
 * The `coatcheck` command line. Most commands call the authority's gRPC API and print the result as
 * a table, or as JSON with --json. A secret is never an argument, because other users of the
 * machine can read a command's arguments.
 *
 * A run loads only the command that it names, and that module loads no library but Commander until
 * its action runs. test/api/cli/loaded-modules.test.ts checks this.
 */

interface GlobalOptions extends Omit<ConnectionOptions, "target"> {
  readonly target: readonly string[];
  readonly json?: boolean;
}

const DEFAULT_TARGETS: readonly string[] = [DEFAULT_ADDRESS];

const SERVICE_KEY_HELP =
  "To authenticate with a service key, set COATCHECK_SERVICE_KEY_FILE to the path of a file " +
  "that contains the key, or set COATCHECK_SERVICE_KEY to the key itself.";

const CONNECTION_OPTIONS = "Connection options:";
const MORE_HELP =
  'Run "coatcheck help <command>" for usage and connection options (--target, TLS).';

const EXIT_CODES =
  "Exit codes: 0 success, 1 failure, 2 invalid argument or setting, 3 the authority or Redis is " +
  "unreachable, 4 serve found an unsafely configured Redis.";

/** The commands that do not connect to an authority. */
const LOCAL_COMMANDS = new Set([
  "init",
  "certificates",
  "serve",
  "doctor",
  "restore",
  "config",
  "archive",
]);

/** Runs one command line and returns its exit code. Expected errors are printed on stderr. */
export async function runCommandLine(args: readonly string[]): Promise<ExitCode> {
  try {
    const program = await createProgram(args);
    // Commander's help command ignores every name after the first.
    if (args[0] === "help") childOf(childOf(program, args[1]), args[2])?.help();
    await program.parseAsync(args, { from: "user" });
    return EXIT.ok;
  } catch (error) {
    if (error instanceof CommanderError) {
      return error.exitCode === 0 ? EXIT.ok : EXIT.usage;
    }
    if (error instanceof CommandError) {
      writeFatal(`${flattenQuotedValues(error.message)}\n`);
      return error.exitCode;
    }
    throw error;
  }
}

function childOf(parent: Command | undefined, name: string | undefined): Command | undefined {
  return parent?.commands.find((command) => command.name() === name);
}

/** Commander does not suggest `--env` for `--env-file`, its name in Docker and Node. */
function writeUsageError(text: string): void {
  const meansEnv = /^error: unknown option '--env[-_]?file\b/.test(text);
  // Commander lists excess arguments, and one may be a service key.
  const shown = text.replace(/^(error: too many arguments.*? but got \d+): .*/s, "$1.\n");
  writeFatal(flattenQuotedValues(meansEnv ? `${shown}(Did you mean --env?)\n` : shown));
}

/** Creates the top-level command with the global options. */
function createRoot(): Command {
  return new Command("coatcheck")
    .description("Run and administer a Coatcheck session authority")
    .version(SERVER_VERSION)
    .optionsGroup(CONNECTION_OPTIONS)
    .addOption(
      new Option(
        "--target <address>",
        "gRPC address of the authority; if you repeat this option, probe and console use every address and other commands use the last",
      )
        .env("COATCHECK_TARGET")
        .default(DEFAULT_TARGETS, DEFAULT_ADDRESS)
        .argParser((target, previous: readonly string[]) =>
          previous === DEFAULT_TARGETS ? [target.trim()] : [...previous, target.trim()],
        ),
    )
    .addOption(
      new Option(
        "--ca <file>",
        "CA certificates (PEM) for verifying the authority; turns on TLS",
      ).env("COATCHECK_CA"),
    )
    .addOption(
      new Option("--cert <file>", "client certificate (PEM) for mutual TLS; requires --key").env(
        "COATCHECK_CERT",
      ),
    )
    .addOption(new Option("--key <file>", "private key for --cert").env("COATCHECK_CERT_KEY"))
    .option("--tls", "connect with TLS, and trust the default root CAs unless --ca is set")
    .option("--plaintext", "allow a connection without TLS to a non-loopback address")
    .optionsGroup("Options:")
    .addOption(environmentFileOption())
    .option("--json", "print results as JSON instead of tables")
    .addHelpText("after", paragraphs(MORE_HELP, EXIT_CODES))
    .configureHelp(HELP_FORMAT)
    .exitOverride()
    .configureOutput({ outputError: writeUsageError })
    .showHelpAfterError("(add --help for usage)");
}

/** Creates the command line. Given `args`, a command that they do not name is only a placeholder. */
export async function createProgram(args?: readonly string[]): Promise<Command> {
  const program = createRoot();
  await addCommands(program, args);
  for (const command of program.commands) {
    const name = command.name();
    const [group = "", summaries] = Object.entries(SUMMARIES).find(([, all]) => name in all) ?? [];
    command.helpGroup(group).summary(summaries?.[name] ?? "");
    command.description(DESCRIPTIONS[name] ?? "");
    if (!LOCAL_COMMANDS.has(name)) command.addHelpText("afterAll", () => connectionHelp(program));
  }
  return program.configureHelp({
    ...HELP_FORMAT,
    subcommandTerm: (command) => command.name(),
    // MORE_HELP replaces the other lists. Commander would not suggest hidden items after a typo.
    formatItemList: (title, items) =>
      title === "Options:" || title in SUMMARIES ? [title, ...items, ""] : [],
  });
}

function connectionHelp(program: Command): string {
  const help = program.createHelp();
  help.prepareContext({ helpWidth: process.stdout.columns });
  const width = help.padWidth(program, help);
  const items = program.options
    .filter((option) => option.helpGroupHeading === CONNECTION_OPTIONS)
    .map((option) => help.formatItem(option.flags, width, help.optionDescription(option), help));
  return ["", CONNECTION_OPTIONS, ...items, paragraphs(SERVICE_KEY_HELP)()].join("\n");
}

async function addCommands(program: Command, args?: readonly string[]): Promise<void> {
  function wants(...names: string[]): boolean {
    if (args === undefined || names.some((name) => args.includes(name))) return true;
    for (const name of names) program.command(name);
    return false;
  }
  function authority(): ConnectionOptions {
    const { target: targets, ...options } = program.opts<GlobalOptions>();
    return { ...options, target: targets.at(-1) ?? DEFAULT_ADDRESS };
  }
  function printer(): Printer {
    return createPrinter(program.opts<GlobalOptions>().json === true);
  }
  const run: Runner = async (work) => {
    const { call, connect } = await import("./common/connection.ts");
    const connection = connect(authority());
    try {
      await work({ call: (name, request) => call(connection, name, request), print: printer() });
    } finally {
      connection.close();
    }
  };
  function allAuthorities(): { authorities: ConnectionOptions[]; print: Printer } {
    const { target: targets, ...options } = program.opts<GlobalOptions>();
    return {
      authorities: targets.map((target) => ({ ...options, target })),
      print: nonBlockingPrinter(printer()),
    };
  }
  if (wants("init")) (await import("./commands/init.ts")).addInitCommand(program, printer);
  if (wants("certificates"))
    (await import("./commands/certificates.ts")).addCertificateCommands(program, printer);
  if (wants("serve")) (await import("./commands/serve.ts")).addServeCommand(program);
  if (wants("edge")) (await import("./commands/edge.ts")).addEdgeCommand(program, authority);
  if (wants("sessions")) {
    const sessions = (await import("./commands/sessions.ts")).addSessionCommands(program, run);
    // The subcommands that are defined so far need none of their siblings.
    const next = args?.includes("help") === false ? args[args.indexOf("sessions") + 1] : "";
    if (!sessions.commands.some((command) => command.name() === next)) {
      (await import("./commands/sessions-create.ts")).addCreateSessionCommand(sessions, run);
      (await import("./commands/sessions-bulk.ts")).addBulkSessionCommands(sessions, run);
    }
  }
  if (wants("subjects")) (await import("./commands/subjects.ts")).addSubjectCommands(program, run);
  if (wants("import")) (await import("./commands/import.ts")).addImportCommand(program, run);
  if (wants("watch"))
    (await import("./commands/watch.ts")).addWatchCommand(program, authority, printer);
  if (wants("stats", "reap", "watchers"))
    (await import("./commands/admin.ts")).addAdminCommands(program, run);
  if (wants("incident")) (await import("./commands/incident.ts")).addIncidentCommands(program, run);
  if (wants("audit")) (await import("./commands/audit.ts")).addAuditCommand(program, run);
  if (wants("doctor", "restore"))
    (await import("./commands/redis.ts")).addRedisCommands(program, printer);
  if (wants("probe"))
    (await import("./commands/probe.ts")).addProbeCommand(program, allAuthorities);
  if (wants("console"))
    (await import("./commands/console.ts")).addConsoleCommand(program, allAuthorities);
  if (wants("load-test"))
    (await import("./commands/load-test.ts")).addLoadTestCommand(program, authority, printer);
  if (wants("config", "archive"))
    (await import("./commands/config.ts")).addConfigurationCommands(program, printer);
}
