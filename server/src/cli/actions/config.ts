import { pipeline } from "node:stream/promises";

import { decryptLine } from "../../audit/archive-line.ts";
import { silentLog } from "../../base/log.ts";
import { printableJson } from "../../base/sanitize.ts";
import { openLiveFile } from "../../configuration/live-file.ts";
import { ConfigurationFileError, parseConfigurationFile } from "../../configuration/read-file.ts";
import type { ConfigurationFile } from "../../configuration/schema.ts";
import { buildSettings, limitsOf, type Settings } from "../../configuration/settings.ts";
import { noticesOf, warningsOf } from "../../configuration/warnings.ts";
import { CommandError, EXIT } from "../common/exit.ts";
import { standardInputLines } from "../common/input.ts";
import type { Printer } from "../common/print.ts";

export function checkConfiguration(path: string, isStrict: boolean, print: Printer): void {
  const { file, text, settings } = readConfiguration(path);
  const { policies, tenants, callers = [] } = file;
  const warnings = warningsOf(file, text);
  const keyNotices = (settings.delegation.notices ?? []).map(
    (notice) =>
      `${notice}. A running instance that has a key rejects this file, and keeps that key`,
  );
  print.one({
    file: path,
    policies: Object.keys(policies).length,
    tenants: tenants.length,
    callers: callers.length,
    doubts: warnings,
    notices: [...keyNotices, ...noticesOf(file)],
  });
  if (warnings.length > 0 && isStrict) {
    throw new CommandError(
      EXIT.failed,
      `The check of ${path} failed, because --strict treats warnings as errors (found ${warnings.length}).`,
    );
  }
}

interface ParsedFile {
  readonly file: ConfigurationFile;
  readonly text: string;
  readonly settings: Settings;
}

/** Reads a configuration file as the authority does. Throws a `CommandError` if it is invalid. */
function readConfiguration(path: string): ParsedFile {
  function build(text: string): ParsedFile {
    const file = parseConfigurationFile(text);
    const settings = buildSettings(file, undefined, path);
    limitsOf(settings);
    return { file, text, settings };
  }
  try {
    return openLiveFile({ path, build, log: silentLog }).current;
  } catch (error) {
    if (!(error instanceof ConfigurationFileError)) throw error;
    throw new CommandError(EXIT.failed, error.message);
  }
}

export async function decrypt(path: string): Promise<void> {
  const { keyring } = readConfiguration(path).settings;
  let [lineNumber, failures, firstFailedLine] = [0, 0, 0];
  async function* lines(): AsyncGenerator<string> {
    for await (const line of standardInputLines()) {
      lineNumber += 1;
      if (line.trim() === "") continue;
      const decrypted = decryptLine(keyring, line);
      if (decrypted === undefined) {
        failures += 1;
        firstFailedLine ||= lineNumber;
      }
      yield `${printableJson(decrypted ?? line)}\n`;
    }
  }
  await pipeline(lines, process.stdout, { end: false });
  if (failures > 0) {
    throw new CommandError(
      EXIT.failed,
      `Could not decrypt ${failures} of ${lineNumber} lines, which were printed unchanged. ` +
        `The first is line ${firstFailedLine}. Such a line is damaged, or its key is missing from ${path}.`,
    );
  }
}
