import { silentLog } from "../../base/log.js";
import { openLiveFile } from "../../configuration/live-file.js";
import { ConfigurationFileError, parseConfigurationFile } from "../../configuration/read-file.js";
import type { ConfigurationFile } from "../../configuration/schema.js";
import { buildSettings, limitsOf } from "../../configuration/settings.js";
import { noticesOf, warningsOf } from "../../configuration/warnings.js";
import { CommandError, EXIT } from "../common/exit.js";
import type { Printer } from "../common/print.js";

export function checkConfiguration(path: string, isStrict: boolean, print: Printer): void {
  const { file, text } = readWithText(path);
  const { policies, tenants, callers = [] } = file;
  const warnings = warningsOf(file, text);
  print.one({
    file: path,
    policies: Object.keys(policies).length,
    tenants: tenants.length,
    callers: callers.length,
    doubts: warnings,
    notices: noticesOf(file),
  });
  if (warnings.length > 0 && isStrict) {
    throw new CommandError(
      EXIT.failed,
      `The check of ${path} failed, because --strict treats warnings as errors (found ${warnings.length}).`,
    );
  }
}

/** Reads a configuration file as the authority does. Throws a `CommandError` if it is invalid. */
export function readConfiguration(path: string): ConfigurationFile {
  return readWithText(path).file;
}

interface ParsedFile {
  readonly file: ConfigurationFile;
  readonly text: string;
}

function readWithText(path: string): ParsedFile {
  function build(text: string): ParsedFile {
    const file = parseConfigurationFile(text);
    limitsOf(buildSettings(file, undefined));
    return { file, text };
  }
  try {
    return openLiveFile({ path, build, log: silentLog }).current;
  } catch (error) {
    if (!(error instanceof ConfigurationFileError)) throw error;
    throw new CommandError(EXIT.failed, error.message);
  }
}
