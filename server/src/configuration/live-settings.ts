import { isDeepStrictEqual } from "node:util";

import type { Log } from "../base/log.ts";
import { Reloadable } from "../base/reloadable.ts";
import { keyFilesOf } from "./encryption.ts";
import { openLiveFile } from "./live-file.ts";
import type { PolicyOverrides } from "./policies.ts";
import { parseConfigurationFile } from "./read-file.ts";
import { buildSettings, defaultSettings, type Settings } from "./settings.ts";
import { noticesOf, warningsOf } from "./warnings.ts";

/**
 * The maximum number of warnings that one load of the file logs. `config check` lists all of them.
 */
const WARNINGS_LOGGED_MAX = 10;

interface SettingsSource {
  /** The path of the configuration file, if there is one. */
  readonly path: string | undefined;
  /** The configuration to use if there is no file. */
  readonly text?: string | undefined;
  /** The policies to use if there is neither a file nor a text. */
  readonly policies: PolicyOverrides;
  /** The callers to use if there is neither a file nor a text. */
  readonly callers?: Settings["callers"];
  /** Called synchronously after the settings have been replaced. */
  readonly onChange?: () => void;
  readonly log: Log;
}

/** Reads the settings. Throws if the file is unreadable or invalid. */
export function openSettings(source: SettingsSource): Reloadable<Settings> {
  const { path, policies, log, onChange } = source;
  if (path !== undefined) {
    return openLiveFile<Settings>({
      path,
      build: (text, previousSettings, watchFile) => {
        const file = parseConfigurationFile(text);
        for (const keyFile of keyFilesOf(file, path)) watchFile(keyFile);
        const settings = buildSettings(file, previousSettings, path);
        logWarnings(settings.delegation.notices ?? [], source);
        logWarnings([...noticesOf(file), ...warningsOf(file, text)], source);
        if (
          previousSettings !== undefined &&
          !isDeepStrictEqual(previousSettings.limits, settings.limits)
        ) {
          log.warn({ path }, "the limits have changed; restart the authority to apply them");
        }
        return settings;
      },
      isIncomplete: ({ delegation }) => delegation.notices !== undefined,
      log,
      onChange,
    });
  }
  const staticSettings =
    source.text === undefined
      ? { ...defaultSettings(policies), callers: source.callers }
      : buildSettings(parseConfigurationFile(source.text), undefined);
  return new Reloadable(staticSettings, { read: () => undefined });
}

function logWarnings(warnings: readonly string[], { log, path }: SettingsSource): void {
  for (const warning of warnings.slice(0, WARNINGS_LOGGED_MAX)) {
    log.warn(
      { path, doubt: warning },
      "the configuration file is valid but may contain a mistake; run `coatcheck config check` to list all warnings",
    );
  }
}
