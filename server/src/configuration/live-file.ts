import { createHash } from "node:crypto";

import { readSmallFile, UnreadableFileError } from "../base/files.ts";
import type { Log } from "../base/log.ts";
import { Reloadable, stateOf } from "../base/reloadable.ts";
import { readTextFile } from "../base/text.ts";
import { isBlank } from "./parse-yaml.ts";
import { ConfigurationFileError, FILE_BYTES_MAX } from "./read-file.ts";

interface LiveFileOptions<Settings> {
  readonly path: string;
  /**
   * Builds the complete settings, or throws to reject the file. Before it reads any other file, it
   * must call `watchFile` for all that the text names, so that a change to any causes a reload.
   */
  readonly build: (
    text: string,
    previous: Settings | undefined,
    watchFile: (path: string) => void,
  ) => Settings;
  /** True if `build` only warned of an unusable file. A `reload` then always builds again. */
  readonly isIncomplete?: (settings: Settings) => boolean;
  /** Called synchronously after the settings have been replaced. */
  readonly onChange?: (() => void) | undefined;
  readonly log: Log;
}

/** The files of one load attempt. */
interface Inputs {
  readonly text: string;
  /** The digest of each file that the text names. */
  readonly files: Map<string, string>;
}

/**
 * Reads the settings from a configuration file, and throws a `ConfigurationFileError` if it is
 * unreadable or invalid. If a reload fails, the reason is logged once for each change of a file,
 * and for each `reload`.
 *
 * Read `current` on every use, and do not combine values that were read before and after an
 * `await`, because they may come from different versions of the file.
 */
export function openLiveFile<Settings>(options: LiveFileOptions<Settings>): Reloadable<Settings> {
  const { path, log, onChange } = options;
  let attempted: Inputs = { text: readText(path), files: new Map() };
  // The inputs of the current settings. They differ from `attempted` after a rejection.
  let loaded = attempted;

  function build(previous?: Settings): Settings {
    const { text, files } = attempted;
    try {
      return options.build(text, previous, (file) => files.set(file, digestOf(file)));
    } catch (error) {
      if (!(error instanceof ConfigurationFileError || error instanceof RangeError)) throw error;
      throw new ConfigurationFileError(`Cannot use ${path}: ${error.message}`);
    }
  }

  return new Reloadable(build(), {
    paths: () => [path, ...attempted.files.keys()],
    read: (previous, isRequested) => {
      const text = readText(path);
      const isRetry = isRequested && options.isIncomplete?.(previous) === true;
      if (!isRetry && isUnchanged(loaded, text)) {
        const wasRejected = attempted !== loaded;
        attempted = loaded;
        // Log the end of a rejection, but keep the settings, and so their caches.
        return wasRejected ? previous : undefined;
      }
      attempted = { text, files: new Map() };
      // An editor that writes in place first empties the file, which would reset every setting.
      if (isBlank(text)) throw new ConfigurationFileError(`Cannot use ${path}: it is empty`);
      const settings = build(previous);
      loaded = attempted;
      return settings;
    },
    onChange: () => {
      onChange?.();
      log.info({ path }, "the configuration was reloaded");
    },
    onError: (error, isRepeat) => {
      if (isRepeat) return;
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

/** Compares contents, because Kubernetes and deployment tools also rewrite unchanged files. */
function isUnchanged(inputs: Inputs, text: string): boolean {
  if (text !== inputs.text) return false;
  return [...inputs.files].every(([file, digest]) => digestOf(file) === digest);
}

/** Returns the digest of a file, or its state if it is unreadable. */
function digestOf(path: string): string {
  try {
    return createHash("sha256").update(readSmallFile(path, FILE_BYTES_MAX)).digest("hex");
  } catch (error) {
    if (!(error instanceof UnreadableFileError)) throw error;
    // The code that needs the file reports the error.
    return stateOf([path]);
  }
}

function readText(path: string): string {
  try {
    return readTextFile(path, FILE_BYTES_MAX);
  } catch (error) {
    if (!(error instanceof UnreadableFileError)) throw error;
    throw new ConfigurationFileError(`Cannot use ${path}: it ${error.why}`);
  }
}
