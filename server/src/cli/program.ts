import { Command, CommanderError, Option } from "commander";

import { printable, redact } from "../base/sanitize.js";
import { SERVER_VERSION } from "../base/version.js";
import { DEFAULT_ADDRESS } from "../configuration/environment/variables.js";
import { writeFatal } from "../telemetry/output.js";
import { addAdminCommands } from "./commands/admin.js";
import { addArchiveCommands } from "./commands/archive.js";
import { addAuditCommand } from "./commands/audit.js";
import { addConfigurationCommands } from "./commands/config.js";
import { addConsoleCommand } from "./commands/console.js";
import { addDoctorCommand } from "./commands/doctor.js";
import { addEdgeCommand } from "./commands/edge.js";
import { addImportCommand } from "./commands/import.js";
import { addIncidentCommands } from "./commands/incident.js";
import { addInitCommand } from "./commands/init.js";
import { addLoadTestCommand } from "./commands/load-test.js";
import { addProbeCommand } from "./commands/probe.js";
import { addRestoreCommand } from "./commands/restore.js";
import { addServeCommand } from "./commands/serve.js";
import { addBulkSessionCommands } from "./commands/sessions-bulk.js";
import { addCreateSessionCommand } from "./commands/sessions-create.js";
import { addSessionCommands } from "./commands/sessions.js";
import { addSubjectCommands } from "./commands/subjects.js";
import { addWatchCommand } from "./commands/watch.js";
import { connect, type Runner } from "./common/connection.js";
import type { ConnectionOptions } from "./common/credentials.js";
import { environmentFileOption } from "./common/environment-file.js";
import { CommandError, EXIT, type ExitCode } from "./common/exit.js";
import { HELP_FORMAT, paragraphs } from "./common/help.js";
import { createPrinter, nonBlockingPrinter, type Printer } from "./common/print.js";

/*
 * The `coatcheck` command line. Most commands call the authority's gRPC API and print the result as
 * a table, or as JSON with --json. A secret is never an argument, because other users of the
 * machine can read a command's arguments.
 */

interface GlobalOptions extends Omit<ConnectionOptions, "target"> {
  readonly target: readonly string[];
  readonly json?: boolean;
}

const DEFAULT_TARGETS: readonly string[] = [DEFAULT_ADDRESS];

const SERVICE_KEY_HELP =
  "To authenticate with a service key, set COATCHECK_SERVICE_KEY_FILE to the path of a file " +
  "that contains the key, or set COATCHECK_SERVICE_KEY to the key itself.";

const CONNECTION_HELP =
  "The variables COATCHECK_TARGET, COATCHECK_CA, COATCHECK_CERT and COATCHECK_CERT_KEY configure " +
  'the connection to the authority. Run "coatcheck --help" for the matching options.';

const EXIT_CODES =
  "Exit codes: 0 success, 1 failure, 2 invalid argument or setting, 3 the authority or Redis is " +
  "unreachable, 4 serve found an unsafely configured Redis.";

/** The commands that do not connect to an authority. */
const LOCAL_COMMANDS = new Set(["init", "serve", "doctor", "restore", "config", "archive"]);

/** Runs one command line and returns its exit code. Expected errors are printed on stderr. */
export async function runCommandLine(args: readonly string[]): Promise<ExitCode> {
  try {
    await createProgram().parseAsync(args, { from: "user" });
    return EXIT.ok;
  } catch (error) {
    if (error instanceof CommanderError) {
      return error.exitCode === 0 ? EXIT.ok : EXIT.usage;
    }
    if (error instanceof CommandError) {
      writeError(`${error.message}\n`);
      return error.exitCode;
    }
    throw error;
  }
}

/**
 * Removes tokens and control characters, because an error can quote an argument or a server's text.
 */
function writeError(text: string): void {
  writeFatal(redact(text).split("\n").map(printable).join("\n"));
}

/** Commander does not suggest `--env` for `--env-file`, its name in Docker and Node. */
function writeUsageError(text: string): void {
  const meansEnv = /^error: unknown option '--env[-_]?file\b/.test(text);
  writeError(meansEnv ? `${text}(Did you mean --env?)\n` : text);
}

/** Creates the top-level command with the global options. */
function createRoot(): Command {
  return new Command("coatcheck")
    .description("Run and administer a Coatcheck session authority")
    .version(SERVER_VERSION)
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
    .addOption(environmentFileOption())
    .option("--json", "print results as JSON instead of tables")
    .addHelpText("after", paragraphs(SERVICE_KEY_HELP, EXIT_CODES))
    .configureHelp(HELP_FORMAT)
    .exitOverride()
    .configureOutput({ outputError: writeUsageError })
    .showHelpAfterError("(add --help for usage)");
}

export function createProgram(): Command {
  const program = createRoot();
  function authority(): ConnectionOptions {
    const { target: targets, ...options } = program.opts<GlobalOptions>();
    return { ...options, target: targets.at(-1) ?? DEFAULT_ADDRESS };
  }
  const run: Runner = async (work) => {
    const connection = connect(authority());
    try {
      await work({ connection, print: printer() });
    } finally {
      connection.close();
    }
  };
  addInitCommand(program, printer);
  addServeCommand(program);
  addEdgeCommand(program, authority);
  const sessions = addSessionCommands(program, run);
  addCreateSessionCommand(sessions, run);
  addBulkSessionCommands(sessions, run);
  addSubjectCommands(program, run);
  addImportCommand(program, run);
  addWatchCommand(program, authority, printer);
  addAdminCommands(program, run);
  addIncidentCommands(program, run);
  addAuditCommand(program, run);
  function printer(): Printer {
    return createPrinter(program.opts<GlobalOptions>().json === true);
  }
  addDoctorCommand(program, printer);
  addRestoreCommand(program, printer);
  function allAuthorities(): { authorities: ConnectionOptions[]; print: Printer } {
    const { target: targets, ...options } = program.opts<GlobalOptions>();
    return {
      authorities: targets.map((target) => ({ ...options, target })),
      print: nonBlockingPrinter(printer()),
    };
  }
  addProbeCommand(program, allAuthorities);
  addConsoleCommand(program, allAuthorities);
  addLoadTestCommand(program, authority, printer);
  addConfigurationCommands(program, printer);
  addArchiveCommands(program);
  for (const command of program.commands) {
    if (LOCAL_COMMANDS.has(command.name())) continue;
    command.addHelpText("afterAll", paragraphs(`${CONNECTION_HELP} ${SERVICE_KEY_HELP}`));
  }
  return program;
}
