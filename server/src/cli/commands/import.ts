import { type Command, InvalidArgumentError, Option } from "commander";

import { parseDuration } from "../../base/duration.ts";
import type { ImportOptions } from "../actions/import.ts";
import { parseCount, parseNonEmpty } from "../common/arguments.ts";
import type { Runner } from "../common/connection.ts";
import { paragraphs } from "../common/help.ts";
import { FORMAT_NAMES, MAPPABLE_FIELDS } from "../import/names.ts";

type Paths = Readonly<Record<string, string>>;

/** Sessions per second. This is half of a caller's default rate limit for creates in a tenant. */
const DEFAULT_RATE = 250;

export function addImportCommand(program: Command, run: Runner): void {
  const command = program
    .command("import")
    .argument("<tenant>", "id of the tenant to import the sessions into");
  withSourceOptions(command)
    .option("--anonymous", "also import sessions that have no subject")
    .option(
      "--policy <policy>",
      "policy for imported sessions, instead of the policy named default; its timeouts apply if they are shorter than the source's",
    )
    .option("--client <client-id>", "client id to set on imported sessions")
    .option(
      "--origin <origin>",
      "origin label to set on imported sessions; use a different label for each source store",
      parseNonEmpty,
      "import",
    )
    .option(
      "--rate <count>",
      "maximum number of sessions to import per second",
      parseCount,
      DEFAULT_RATE,
    )
    .addOption(
      new Option(
        "--checkpoint <file>",
        "save progress in this file, and resume from it if it exists",
      ).conflicts(["dryRun", "compare"]),
    )
    .option("--dry-run", "report what would be imported, without importing anything")
    .option(
      "--compare",
      "compare the source with Coatcheck without importing, and exit with code 1 if they differ",
    )
    .addHelpText(
      "after",
      paragraphs(
        "A path selects a value in a source session with dot notation, such as passport.user.",
        "A date without a time zone is read in this machine's zone, which the variable TZ " +
          "overrides. The exception is a plain day such as 2026-01-31, which is midnight UTC.",
      ),
    )
    .action(async (tenantId: string, options: ImportOptions) => {
      const { importSessions } = await import("../actions/import.ts");
      await run((context) => importSessions(context, { ...options, tenantId }));
    });
}

/** Each option is named after the authority's variable for the same purpose. */
function withConnectionOptions(command: Command): Command {
  return command
    .requiredOption("--from <url>", "URL of the source Redis, without a password (required)")
    .option("--from-password-file <file>", "file that contains the password of the source Redis")
    .option("--from-ca <file>", "CA certificates (PEM) for verifying the source Redis")
    .option("--from-cert <file>", "client certificate (PEM) for the source Redis")
    .option("--from-key <file>", "private key for --from-cert")
    .option("--from-server-name <name>", "name to require in the certificates of the source Redis")
    .option("--from-sentinel-user <user>", "user for the source's Sentinels, if it differs")
    .option(
      "--from-sentinel-password-file <file>",
      "file that contains the password of the source's Sentinels, if it differs",
    );
}

/** Adds the options that locate the source Redis and describe its sessions. */
function withSourceOptions(command: Command): Command {
  return withConnectionOptions(command)
    .addOption(
      new Option("--format <format>", "storage format of the source sessions; required")
        .choices(FORMAT_NAMES)
        .makeOptionMandatory(),
    )
    .option(
      "--prefix <prefix>",
      "Redis key prefix of the source sessions, if it differs from the format's default",
    )
    .option(
      "--map <field=path>",
      `read a session field from this path; repeatable; the fields are ${MAPPABLE_FIELDS.join(", ")}`,
      parseFieldMapping,
    )
    .option(
      "--attribute <name=path>",
      "copy the value at this path into a session attribute; the path defaults to the name; repeatable",
      parsePath,
    )
    .option(
      "--sliding <duration>",
      "idle timeout of the source store; without one, the remaining TTL becomes the absolute expiry",
      parseSliding,
    )
    .option(
      "--unless <path>",
      "skip sessions that have a value at this path; repeatable",
      parseUnless,
    )
    .option(
      "--login-class <class>",
      "with --format spring, treat this custom Authentication class as a complete login; repeatable",
      parseList,
    )
    .option(
      "--require-role <role>",
      "with --format spring, treat a login as complete only if it has this role (granted authority); if repeated, any one role is enough",
      parseList,
    );
}

function parsePath(text: string, previous: Paths | undefined): Paths {
  const [, name, path] = /^([^=]+)(?:=(.+))?$/.exec(text) ?? [];
  if (name === undefined) throw new InvalidArgumentError("It must look like name=path.");
  return { ...previous, [name]: path ?? name };
}

function parseFieldMapping(text: string, previous: Paths | undefined): Paths {
  if (MAPPABLE_FIELDS.some((field) => text.startsWith(`${field}=`)))
    return parsePath(text, previous);
  throw new InvalidArgumentError(
    `It must look like field=path, and the field must be one of ${MAPPABLE_FIELDS.join(", ")}.`,
  );
}

function parseList(text: string, previous: string | readonly string[] = []): readonly string[] {
  return [previous, parseNonEmpty(text)].flat();
}

/** A single path stays a string, because existing checkpoints hold a hash of the options. */
function parseUnless(text: string, previous: ImportOptions["unless"]): string | readonly string[] {
  const paths = parseList(text, previous);
  return paths.length === 1 ? text : paths;
}

function parseSliding(text: string): number {
  const slidingMs = parseDuration(text);
  if (slidingMs >= 1000) return slidingMs;
  throw new InvalidArgumentError("It must be a duration of at least 1s, such as 30m.");
}
