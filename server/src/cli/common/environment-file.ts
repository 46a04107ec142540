import { dirname, resolve, sep } from "node:path";

import { Option } from "commander";

import { nameOfSecretFile } from "../../base/files.ts";
import { printable } from "../../base/sanitize.ts";
import { setVariables } from "../../configuration/environment/command-variables.ts";
import { cleanValue } from "../../configuration/values.ts";
import { CommandError, EXIT } from "./exit.ts";
import { readInput } from "./input.ts";
import { shellSyntaxWarning } from "./shell-syntax.ts";

const FILE_BYTES_MAX = 64 * 1024;

const ASSIGNMENT = /^\s*(?:export\s+)?([A-Za-z_]\w*)(\s*)=([^\0\ufffd]*)$/;

/** The variables with which a command connects to an authority. */
const CLIENT_VARIABLE = /^COATCHECK_(TARGET|CA|CERT|CERT_KEY|SERVICE_KEY|SERVICE_KEY_FILE)$/;

/** A file that `--env` has loaded. */
export interface LoadedFile {
  /** The name for error messages. */
  readonly name: string;
  /** True if the file configures a client and has no variable for the authority. */
  readonly isForClient: boolean;
}

/**
 * Returns the global option `--env`. Commander parses it before it reads the variables of other
 * options. It is not called `--env-file`, because Node looks for that in a script's arguments too.
 */
export function environmentFileOption(): Option {
  return new Option(
    "--env <file>",
    "read variables from a file of NAME=value lines; they override the environment, and you can repeat this option",
  ).argParser((path, previous: readonly LoadedFile[] | undefined) => {
    // With Docker, --env takes NAME=value, so the argument may be a secret.
    const name = nameOfSecretFile(path, "the file in --env");
    const variables = readEnvironmentFile(path, name);
    setVariables(variables);
    const coatcheckVariables = Object.keys(variables).filter((variable) =>
      variable.startsWith("COATCHECK_"),
    );
    const isForClient =
      coatcheckVariables.length > 0 &&
      coatcheckVariables.every((variable) => CLIENT_VARIABLE.test(variable));
    return [...(previous ?? []), { name, isForClient }];
  });
}

/**
 * Reads the format that Docker and systemd share, and also accepts `export`. Node's parser is not
 * used, because it ends a value at a `#` and skips malformed lines. Messages quote no part of a
 * line, because it may contain a secret.
 */
function readEnvironmentFile(path: string, file: string): Record<string, string> {
  const lines = readInput(path, file, FILE_BYTES_MAX).split("\n");
  const directory = dirname(resolve(path)) + sep;
  const pairs = lines.flatMap((line, index) => {
    if (/^\s*(#|$)/.test(line)) return [];
    const [, name, gap = "", value = ""] = ASSIGNMENT.exec(line) ?? [];
    if (name === undefined) {
      throw new CommandError(
        EXIT.usage,
        `Cannot use ${file}: line ${index + 1} must be NAME=value or a # comment, in UTF-8`,
      );
    }
    // The paths from `init` begin with the file's own directory, whose name can have any character.
    const warning = shellSyntaxWarning(gap + value.replace(directory, sep));
    if (warning !== undefined) {
      process.stderr.write(`Warning: ${printable(file)}, line ${index + 1}: ${warning}\n`);
    }
    return [[name, cleanValue(value)] as const];
  });
  return Object.fromEntries(pairs);
}
