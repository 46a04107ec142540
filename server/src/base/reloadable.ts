import { systemClock, type Timer } from "./clock.ts";

const { statSync } = process.getBuiltinModule("node:fs");

const POLL_MS = 1000;

/** The time for which the files must be unchanged before they are reloaded. */
const SETTLE_MS = 250;

/** How to reload a value from its files. */
interface ReloadOptions<Value> {
  /** Returns the files to poll. */
  readonly paths?: () => readonly (string | undefined)[];
  /**
   * Returns the new value, or undefined if it has not changed. Throws to reject the files.
   * `isRequested` is true in a `reload`, and false in a `refresh`.
   */
  readonly read: (previous: Value, isRequested: boolean) => Value | undefined;
  /** Called synchronously after the value has been replaced. */
  readonly onChange?: (value: Value) => void;
  /** `isRepeat` is true if a `refresh` fails like the last attempt, and no polled file has changed. */
  readonly onError?: (error: unknown, isRepeat: boolean) => void;
}

/**
 * The last valid value of some files. A reload is atomic, and a failed one changes nothing.
 *
 * The files are polled. File system notifications would be faster, but they follow an inode. They
 * miss a file that is replaced by a rename, or a symlink that is repointed, as Kubernetes does with
 * mounted secrets. Node's `watchFile` misses changes that happen before its first poll.
 *
 * A file that is written in place is briefly incomplete, and a truncated list of callers can still
 * be valid. So the files are reloaded only after two polls 250 ms apart have seen the same state.
 */
export class Reloadable<Value> {
  readonly #options: ReloadOptions<Value>;
  #current: Value;
  #lastFailure: string | undefined;
  /** The state of the files just before the last attempt to load them. */
  #attemptedState = "";
  #timer: Timer | undefined;

  constructor(initial: Value, options: ReloadOptions<Value>) {
    this.#current = initial;
    this.#options = options;
  }

  get current(): Value {
    return this.#current;
  }

  /** True if the last attempt rejected the files, so that `current` has their earlier contents. */
  get isRejected(): boolean {
    return this.#lastFailure !== undefined;
  }

  /** Starts polling, and loads any change since the initial value was read. */
  start(): void {
    this.watch();
    this.refresh();
  }

  /** Starts polling for later changes. It does not keep the process alive. */
  watch(): void {
    if (this.#timer !== undefined || this.#paths().length === 0) return;
    this.#attemptedState = stateOf(this.#paths());
    this.#poll(POLL_MS, this.#attemptedState);
  }

  stop(): void {
    this.#timer?.cancel();
  }

  /** Reloads the files at the operator's request, so a failure is always reported. Never throws. */
  reload(): void {
    this.#lastFailure = undefined;
    this.#load(true);
  }

  /** Reloads the files as a routine check. Never throws. */
  refresh(): void {
    this.#load(false);
  }

  #load(isRequested: boolean): void {
    const { read, onChange, onError } = this.#options;
    this.#attemptedState = stateOf(this.#paths());
    try {
      const next = read(this.#current, isRequested);
      this.#lastFailure = undefined;
      if (next === undefined) return;
      this.#current = next;
      onChange?.(next);
    } catch (error) {
      const failure = `${String(error)}\n${stateOf(this.#paths())}`;
      const isRepeat = failure === this.#lastFailure;
      this.#lastFailure = failure;
      onError?.(error, isRepeat);
    }
  }

  /** `seen` is the state of the files at the last poll. */
  #poll(delayMs: number, seen: string): void {
    this.#timer = systemClock.setTimer(delayMs, () => {
      const state = stateOf(this.#paths());
      this.#poll(state === seen ? POLL_MS : SETTLE_MS, state);
      if (state === seen && state !== this.#attemptedState) this.refresh();
    });
  }

  #paths(): string[] {
    return this.#options.paths?.().filter((path) => path !== undefined) ?? [];
  }
}

/** Returns a fingerprint that changes with the content, inode or permissions of any of the files. */
export function stateOf(paths: readonly string[]): string {
  const states = paths.map((path) => {
    try {
      const file = statSync(path);
      // A pipe, a terminal or a directory is never read, and its times change whenever it is used.
      return file.isFile() ? `${file.ino} ${file.size} ${file.ctimeMs}` : `${file.ino}`;
    } catch {
      // The code that reads the file reports the error.
      return "";
    }
  });
  return states.join("\n");
}
