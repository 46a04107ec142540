import { systemClock, type Timer } from "./clock.js";

const { statSync } = process.getBuiltinModule("node:fs");

const POLL_MS = 1000;

/** The time for which the files must be unchanged before they are reloaded. */
const SETTLE_MS = 250;

/** How to reload a value from its files. */
interface ReloadOptions<Value> {
  /** Returns the files to poll. */
  readonly paths?: () => readonly (string | undefined)[];
  /** Returns the new value, or undefined if it has not changed. Throws to reject the files. */
  readonly read: (previous: Value) => Value | undefined;
  /** Called synchronously after the value has been replaced. */
  readonly onChange?: (value: Value) => void;
  /** `isRepeat` is true if the last reload failed in the same way, and no polled file has changed. */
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
  #timer: Timer | undefined;

  constructor(initial: Value, options: ReloadOptions<Value>) {
    this.#current = initial;
    this.#options = options;
  }

  get current(): Value {
    return this.#current;
  }

  /** Starts polling, and loads any change since the initial value was read. */
  start(): void {
    this.watch();
    this.reload();
  }

  /** Starts polling for later changes. It does not keep the process alive. */
  watch(): void {
    if (this.#timer !== undefined || this.#paths().length === 0) return;
    const state = stateOf(this.#paths());
    this.#poll(POLL_MS, state, state);
  }

  stop(): void {
    this.#timer?.cancel();
  }

  /** Reloads the files now. Never throws. */
  reload(): void {
    const { read, onChange, onError } = this.#options;
    try {
      const next = read(this.#current);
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

  /** `seen` is the state of the files at the last poll, and `loaded` at the last reload. */
  #poll(delayMs: number, seen: string, loaded: string): void {
    this.#timer = systemClock.setTimer(delayMs, () => {
      const state = stateOf(this.#paths());
      if (state === seen) this.#poll(POLL_MS, state, state);
      else this.#poll(SETTLE_MS, state, loaded);
      if (state === seen && state !== loaded) this.reload();
    });
  }

  #paths(): string[] {
    return this.#options.paths?.().filter((path) => path !== undefined) ?? [];
  }
}

/** Returns a fingerprint that changes when any of the files is written to or replaced. */
export function stateOf(paths: readonly string[]): string {
  const states = paths.map((path) => {
    try {
      const { ino, size, ctimeMs } = statSync(path);
      return `${ino} ${size} ${ctimeMs}`;
    } catch {
      // The code that reads the file reports the error.
      return "";
    }
  });
  return states.join("\n");
}
