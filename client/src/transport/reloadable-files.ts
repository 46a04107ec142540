import { existsSync, readFileSync, statSync } from "node:fs";
import { dirname, resolve } from "node:path";
import { isDeepStrictEqual } from "node:util";

import type { Clock, Timer } from "../base/clock.js";
import { argumentError, type InvalidArgumentError } from "../base/invalid-argument.js";
import type { Logger } from "../base/logger.js";

const POLL_MS = 1_000;
/** The time for which the files must be unchanged, because one written in place is briefly short. */
const SETTLE_MS = 250;
/** The maximum file size, which is four times the size of a bundle of all public CAs. */
const BYTES_MAX = 1024 * 1024;

/** A file that an option names. */
export class NamedFile {
  readonly option: string;
  readonly #path: string;
  /** The option, and the path unless it may be a secret that was given in place of a path. */
  readonly #name: string;

  constructor(option: string, path: string) {
    const directory = dirname(path);
    const isPath = existsSync(path) || (directory.length > 1 && existsSync(directory));
    this.option = option;
    this.#path = resolve(path);
    this.#name = isPath ? `${option} (${path})` : option;
  }

  /** A fingerprint that changes when the file is written to or replaced. */
  get state(): string {
    try {
      const { ino, size, ctimeMs } = statSync(this.#path);
      return `${ino} ${size} ${ctimeMs}`;
    } catch {
      return "";
    }
  }

  /** Reads ASCII text that was saved as UTF-8 or UTF-16, without white space around its lines. */
  read(): string {
    const text = this.#bytes()
      .toString("latin1")
      .replaceAll(/\0|\xff\xfe|\xfe\xff|\xef\xbb\xbf/g, "");
    return text
      .split(/\r\n?|\n/)
      .map((line) => line.trim())
      .join("\n");
  }

  /** Creates the error for an unusable file. `why` must not quote the content. */
  unusable(why: string): InvalidArgumentError {
    return argumentError(this.option, `Cannot use ${this.#name}: ${why}`);
  }

  #bytes(): Buffer {
    try {
      // Reading a pipe could block the process forever.
      const file = statSync(this.#path);
      if (file.isFile() && file.size <= BYTES_MAX) return readFileSync(this.#path);
    } catch (error) {
      const { code = "unknown error" } = error as NodeJS.ErrnoException;
      throw this.unusable(`the file cannot be read (${code})`);
    }
    throw this.unusable(`it must be a regular file of at most ${BYTES_MAX} bytes`);
  }
}

/** The dependencies of a watch. */
export interface WatchContext {
  readonly clock: Clock;
  readonly logger?: Logger | undefined;
}

/**
 * The last usable value of some files. They are polled, because file system notifications follow
 * an inode and so miss a rename or the symlink swap with which Kubernetes updates a secret.
 */
export class LiveFiles<Value> {
  readonly #files: readonly NamedFile[];
  readonly #read: (isRenewal: boolean) => Value;
  readonly #expiry: (() => string | undefined) | undefined;
  #current: Value;
  /** The state of the files at the last poll, and when they were last read successfully. */
  #seen: string;
  #loaded: string;
  /** The problem that was logged last, if it has not been fixed. */
  #problem: string | undefined;
  /** The expiry that was logged last. */
  #expired: string | undefined;
  #timer: Timer | undefined;

  /**
   * Calls `read`, and throws what it throws. `expiry` returns a description once the current value
   * has expired.
   */
  constructor(
    files: readonly NamedFile[],
    read: (isRenewal: boolean) => Value,
    expiry?: () => string | undefined,
  ) {
    this.#files = files;
    this.#read = read;
    this.#expiry = expiry;
    this.#seen = this.#loaded = this.#state();
    this.#current = read(false);
  }

  get current(): Value {
    return this.#current;
  }

  /** Starts polling, which does not keep the process alive. */
  watch(context: WatchContext, delayMs = POLL_MS): void {
    this.#timer = context.clock.setTimer(delayMs, () => {
      const state = this.#state();
      const isSettled = state === this.#seen;
      this.#seen = state;
      this.watch(context, isSettled ? POLL_MS : SETTLE_MS);
      // Unusable files are read at every poll, because a certificate becomes valid without a write.
      const isDue = state !== this.#loaded || this.#problem !== undefined;
      if (isSettled && isDue) this.#reload(context.logger);
      if (isSettled) this.#reportExpiry(context.logger);
    });
  }

  /** @public `Routes` calls it through a union of types. */
  close(): void {
    this.#timer?.cancel();
  }

  #reload(logger: Logger | undefined): void {
    const options = this.#files.map(({ option }) => option).join(", ");
    try {
      const next = this.#read(true);
      const isNews = this.#problem !== undefined || !isDeepStrictEqual(next, this.#current);
      this.#current = next;
      this.#loaded = this.#seen;
      this.#problem = undefined;
      if (isNews) logger?.info("reloaded the credentials for the authority", { options });
    } catch (error) {
      const { message: why } = error as InvalidArgumentError;
      if (why === this.#problem) return;
      this.#problem = why;
      logger?.warn(
        "could not reload the credentials for the authority; the previous ones stay in use until the files are fixed",
        { why },
      );
    }
  }

  #reportExpiry(logger: Logger | undefined): void {
    const why = this.#expiry?.();
    if (why === undefined || why === this.#expired) return;
    this.#expired = why;
    logger?.warn(
      "the client certificate has expired; the authority will refuse new connections until the files are renewed",
      { why },
    );
  }

  #state(): string {
    return this.#files.map(({ state }) => state).join("\n");
  }
}
