import type { Log } from "../base/log.js";
import { LiveFile } from "./live-file.js";
import type { PolicyOverrides } from "./policies.js";
import { parseConfigurationFile } from "./read-file.js";
import { buildSettings, defaultSettings, type Settings } from "./settings.js";
import { noticesOf, warningsOf } from "./warnings.js";

/** Doubts that the log is told of, of one reading of the file: `config check` says all. */
const WARNINGS_LOGGED_MAX = 10;

/** The settings as they are now, of a file or of none. */
export interface LiveSettings {
  readonly current: Settings;
  /** Follows the file, where there is one. */
  start(): void;
  stop(): void;
  /** Reads the file again. Never throws: a file with a mistake changes nothing. */
  reload(): void;
}

/** The source of the settings. */
interface SettingsSource {
  /** The configuration file; undefined: there is none. */
  readonly path: string | undefined;
  /** The policies without a file. */
  readonly policies: PolicyOverrides;
  /** Called with each change, before anything else can happen. */
  readonly onChange?: () => void;
  readonly log: Log;
}

/** Reads the settings. Throws where the file cannot be used. */
export function openSettings(source: SettingsSource): LiveSettings {
  const { path, policies, log, onChange } = source;
  if (path !== undefined) {
    return new LiveFile<Settings>({
      path,
      build: (text, before) => {
        const file = parseConfigurationFile(text);
        const settings = buildSettings(file, before);
        logWarnings([...noticesOf(file), ...warningsOf(file, text)], source);
        return settings;
      },
      log,
      onChange,
    });
  }
  return {
    current: defaultSettings(policies),
    start: ignore,
    stop: ignore,
    reload: ignore,
  };
}

function logWarnings(doubts: readonly string[], { log, path }: SettingsSource): void {
  for (const doubt of doubts.slice(0, WARNINGS_LOGGED_MAX)) {
    log.warn(
      { path, doubt },
      "the configuration file is valid but may contain a mistake; run `coatcheck config check` to list all warnings",
    );
  }
}

function ignore(): void {
  // There is no file to follow.
}
