import { type FileWatch, stateOf, watchFiles } from "../base/file-watch.js";
import type { Log } from "../base/log.js";
import { UnreadableFileError } from "../base/small-file.js";
import { readTextFile } from "../base/text.js";
import { isBlank } from "./parse-yaml.js";
import { ConfigurationFileError, FILE_BYTES_MAX } from "./read-file.js";

/** The file, and the function that makes settings of it. */
interface LiveFileOptions<Settings> {
  readonly path: string;
  /** Makes the settings, whole. An error refuses the file. It calls `follow` before it reads another. */
  readonly build: (
    text: string,
    before: Settings | undefined,
    follow: (path: string) => void,
  ) => Settings;
  /** Called with each change, before anything else can happen. */
  readonly onChange?: (() => void) | undefined;
  readonly log: Log;
}

/** The time between two looks at the file. An operator who cannot wait sends SIGHUP. */
const POLL_MS = 1000;

/**
 * The settings of one configuration file, as the file is now.
 *
 * A change replaces all of them or none: a file with a mistake leaves the process as it
 * was, and one line of the log says why. A reader asks for `current` each time. Over an
 * `await` it keeps no part that it compares with another: the two may be of two files.
 */
export class LiveFile<Settings> {
  readonly #options: LiveFileOptions<Settings>;
  #current: Settings;
  /** The text that was last tried, taken or refused, so that nothing is said of it twice. */
  #tried: string;
  /** The other files of that try, each with its state before it was read. */
  readonly #others = new Map<string, string>();
  #watch: FileWatch | undefined;

  /** Reads the file. Throws a `ConfigurationFileError` where it cannot be used. */
  constructor(options: LiveFileOptions<Settings>) {
    this.#options = options;
    this.#tried = readText(options.path);
    this.#current = this.#build(this.#tried, undefined);
  }

  /** The settings of the last text that made sense. */
  get current(): Settings {
    return this.#current;
  }

  /**
   * Follows the file from now on.
   *
   * @public Called as a `LiveSettings`.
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
   * Stops following it.
   *
   * @public Called as a `LiveSettings`.
   */
  stop(): void {
    this.#watch?.stop();
  }

  /** Reads the file again, where it or one that it names has changed. Never throws. */
  reload(): void {
    const { log, onChange, path } = this.#options;
    try {
      const text = readText(path);
      const areOthersSame = [...this.#others].every(([other, was]) => stateOf([other]) === was);
      if (text === this.#tried && areOthersSame) return;
      this.#others.clear();
      this.#tried = text;
      // An editor that writes in place begins with this, and it would be the default of everything.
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
