import { UnreadableFileError } from "../base/files.js";
import type { Log } from "../base/log.js";
import { Reloadable, stateOf } from "../base/reloadable.js";
import { readTextFile } from "../base/text.js";
import { isBlank } from "./parse-yaml.js";
import { ConfigurationFileError, FILE_BYTES_MAX } from "./read-file.js";

interface LiveFileOptions<Settings> {
  readonly path: string;
  /**
   * Builds the complete settings, or throws to reject the file. It must call `watchFile` before it
   * reads any other file, so that a change to that file also causes a reload.
   */
  readonly build: (
    text: string,
    previous: Settings | undefined,
    watchFile: (path: string) => void,
  ) => Settings;
  /** Called synchronously after the settings have been replaced. */
  readonly onChange?: (() => void) | undefined;
  readonly log: Log;
}

/**
 * Reads the settings from a configuration file, and throws a `ConfigurationFileError` if it is
 * unreadable or invalid. If a reload fails, the reason is logged, once for each invalid text.
 *
 * Read `current` on every use, and do not combine values that were read before and after an
 * `await`, because they may come from different versions of the file.
 */
export function openLiveFile<Settings>(options: LiveFileOptions<Settings>): Reloadable<Settings> {
  const { path, log, onChange } = options;
  // The text of the last load attempt, and the fingerprints of the other files that it read.
  // A failed attempt counts too, so that its error is logged only once.
  let lastText = readText(path);
  const dependencies = new Map<string, string>();

  function build(previous?: Settings): Settings {
    try {
      return options.build(lastText, previous, (file) => dependencies.set(file, stateOf([file])));
    } catch (error) {
      if (!(error instanceof ConfigurationFileError || error instanceof RangeError)) throw error;
      throw new ConfigurationFileError(`Cannot use ${path}: ${error.message}`);
    }
  }

  return new Reloadable(build(), {
    paths: () => [path, ...dependencies.keys()],
    read: (previous) => {
      const text = readText(path);
      const areSame = [...dependencies].every(([file, state]) => stateOf([file]) === state);
      if (text === lastText && areSame) return undefined;
      dependencies.clear();
      lastText = text;
      // An editor that writes in place first empties the file, which would reset every setting.
      if (isBlank(text)) throw new ConfigurationFileError(`Cannot use ${path}: it is empty`);
      return build(previous);
    },
    onChange: () => {
      onChange?.();
      log.info({ path }, "the configuration was reloaded");
    },
    onError: (error) => {
      const why =
        error instanceof ConfigurationFileError
          ? error.message
          : "an unexpected error occurred while loading the file";
      log.error(
        { path, why },
        "the configuration file was rejected, so the previous configuration stays in effect; fix the file to reload it",
      );
    },
  });
}

function readText(path: string): string {
  try {
    return readTextFile(path, FILE_BYTES_MAX);
  } catch (error) {
    if (!(error instanceof UnreadableFileError)) throw error;
    throw new ConfigurationFileError(`Cannot use ${path}: it ${error.why}`);
  }
}
