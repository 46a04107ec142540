import { UnreadableFileError } from "../base/files.js";
import type { Log } from "../base/log.js";
import { type FileWatch, stateOf, watchFiles } from "../base/reloadable.js";
import { readTextFile } from "../base/text.js";
import { isBlank } from "./parse-yaml.js";
import { ConfigurationFileError, FILE_BYTES_MAX } from "./read-file.js";

/** The file to watch, and the function that builds settings from its text. */
interface LiveFileOptions<Settings> {
  readonly path: string;
  /**
   * Builds the complete settings, or throws to reject the file. It must call `follow` before it
   * reads any other file, so that a change to that file also causes a reload.
   */
  readonly build: (
    text: string,
    before: Settings | undefined,
    follow: (path: string) => void,
  ) => Settings;
  /** Called synchronously after the settings have been replaced. */
  readonly onChange?: (() => void) | undefined;
  readonly log: Log;
}

/** The interval at which the file is polled for changes. SIGHUP reloads it immediately. */
const POLL_MS = 1000;

/**
 * The current settings from a configuration file, which is reloaded when it changes.
 *
 * A reload is atomic. If the file is invalid, the previous settings stay in effect and the reason
 * is logged once. Read `current` on every use, and do not combine values that were read before and
 * after an `await`, because they may come from different versions of the file.
 */
export class LiveFile<Settings> {
  readonly #options: LiveFileOptions<Settings>;
  #current: Settings;
  /** The text of the last load attempt, successful or not, so that it is not logged twice. */
  #tried: string;
  /** The other files that the last load attempt read, each with its fingerprint before the read. */
  readonly #others = new Map<string, string>();
  #watch: FileWatch | undefined;

  /** Reads the file. Throws a `ConfigurationFileError` if it is unreadable or invalid. */
  constructor(options: LiveFileOptions<Settings>) {
    this.#options = options;
    this.#tried = readText(options.path);
    this.#current = this.#build(this.#tried, undefined);
  }

  /** The settings from the last valid version of the file. */
  get current(): Settings {
    return this.#current;
  }

  /**
   * Starts watching the file for changes.
   *
   * @public Called through the `LiveSettings` interface.
   */
  start(): void {
    const paths = {
      [Symbol.iterator]: () => [this.#options.path, ...this.#others.keys()].values(),
    };
    this.#watch ??= watchFiles(paths, POLL_MS, () => {
      this.reload();
    });
    // It may have changed since it was read.
    this.reload();
  }

  /**
   * Stops watching the file.
   *
   * @public Called through the `LiveSettings` interface.
   */
  stop(): void {
    this.#watch?.stop();
  }

  /** Reloads the settings if the file, or a file that it refers to, has changed. Never throws. */
  reload(): void {
    const { log, onChange, path } = this.#options;
    try {
      const text = readText(path);
      const areOthersSame = [...this.#others].every(([other, was]) => stateOf([other]) === was);
      if (text === this.#tried && areOthersSame) return;
      this.#others.clear();
      this.#tried = text;
      // An editor that writes in place first empties the file, which would reset every setting.
      if (isBlank(text)) throw new ConfigurationFileError(`Cannot use ${path}: it is empty`);
      this.#current = this.#build(text, this.#current);
      onChange?.();
      log.info({ path }, "the configuration was reloaded");
    } catch (error) {
      const why =
        error instanceof ConfigurationFileError
          ? error.message
          : "an unexpected error occurred while loading the file";
      log.error(
        { path, why },
        "the configuration file was rejected, so the previous configuration stays in effect; fix the file to reload it",
      );
    }
  }

  #build(text: string, before: Settings | undefined): Settings {
    const { build, path } = this.#options;
    try {
      return build(text, before, (other) => this.#others.set(other, stateOf([other])));
    } catch (error) {
      if (!(error instanceof ConfigurationFileError || error instanceof RangeError)) throw error;
      throw new ConfigurationFileError(`Cannot use ${path}: ${error.message}`);
    }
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
