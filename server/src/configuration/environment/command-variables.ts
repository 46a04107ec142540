/* eslint-disable no-restricted-syntax -- the command line reads these without loading zod */

import { printable } from "../../base/sanitize.ts";
import { cleanValue } from "../values.ts";

const { existsSync } = process.getBuiltinModule("node:fs");

/** The service key of the command line. It is not a flag, because other users can see arguments. */
interface ServiceKeySource {
  readonly key: string | undefined;
  /** The path of a file that contains the key. It takes precedence over `key`. */
  readonly path: string | undefined;
}

export function readServiceKeySource(
  environment: NodeJS.ProcessEnv = process.env,
): ServiceKeySource {
  const file = environment["COATCHECK_SERVICE_KEY_FILE"];
  return {
    key: environment["COATCHECK_SERVICE_KEY"],
    path: file === undefined ? undefined : cleanPath(file),
  };
}

/** Sets variables in this process, replacing inherited values. */
export function setVariables(variables: Readonly<Record<string, string>>): void {
  Object.assign(process.env, variables);
}

/** Reads the variables that show how a shell or a package manager started this process. */
export function readLaunchVariables(): NodeJS.ProcessEnv {
  const { PATH, INIT_CWD, npm_config_user_agent } = process.env;
  return { PATH, INIT_CWD, npm_config_user_agent };
}

/** Replaces the line breaks of any argument or variable that an error quotes, and keeps the others. */
export function flattenQuotedValues(message: string): string {
  return [...process.argv, ...Object.values(process.env)]
    .map((value = "") => value.trim())
    .filter((value) => value.includes("\n"))
    .reduce((text, value) => text.replaceAll(value, printable), message);
}

/** Leaves the path of an existing file unchanged, because its name may really end in a space. */
export function cleanPath(value: string): string {
  return existsSync(value) ? value : cleanValue(value);
}
