import { existsSync, readFileSync, statSync } from "node:fs";
import { dirname, resolve } from "node:path";
import { isDeepStrictEqual } from "node:util";

import { legacyHookDecode } from "@exodus/bytes/encoding-lite.js";

import type { Clock, Timer } from "../base/clock.ts";
import { argumentError, type InvalidArgumentError } from "../base/invalid-argument.ts";
import type { Logger } from "../base/logger.ts";

const POLL_MS = 1_000;
/** The time for which the files must be unchanged, because one written in place is briefly short. */
const DEBOUNCE_MS = 250;
/** The maximum file size, which is four times the size of a bundle of all public CAs. */
const BYTES_MAX = 1024 * 1024;

export class OptionFile {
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

  /** Changes when the file is written to or replaced. */
  get fingerprint(): string {
    try {
      const { ino, size, ctimeMs } = statSync(this.#path);
      return `${ino} ${size} ${ctimeMs}`;
    } catch {
      return "";
    }
  }

  /**
   * Reads the file as UTF-8, or as UTF-16 if it begins with that byte-order mark. Each line is
   * trimmed, which also removes the marks of concatenated files.
   */
  read(): string {
    const text = legacyHookDecode(this.#bytes());
    if (/\0[^\0]\0/.test(text)) {
      throw this.unusable(
        "it is binary, or UTF-16 without a byte-order mark: save it as text in UTF-8",
      );
    }
    // These are the dashes of a PEM block in UTF-8, read as UTF-16. OpenSSL would skip the block.
    if (text.includes("\u2d2d\u2d2d")) {
      throw this.unusable("it continues in UTF-8 after a part in UTF-16: save it all as UTF-8");
    }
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

export interface ReloadContext {
  readonly clock: Clock;
  readonly logger?: Logger | undefined;
}

/**
 * The last usable value of some files. They are polled, because file system notifications follow
 * an inode and so miss a rename or the symlink swap with which Kubernetes updates a secret.
 */
export class ReloadableFiles<Value> {
  readonly #files: readonly OptionFile[];
  readonly #read: (isRenewal: boolean) => Value;
  readonly #describeExpiry: (() => string | undefined) | undefined;
  #current: Value;
  #polledFingerprint: string;
  #loadedFingerprint: string;
  /** Cleared by the next successful read. */
  #loggedProblem: string | undefined;
  #loggedExpiry: string | undefined;
  #timer: Timer | undefined;

  /**
   * Calls `read`, and throws what it throws. `describeExpiry` returns a description once the
   * current value has expired.
   */
  constructor(
    files: readonly OptionFile[],
    read: (isRenewal: boolean) => Value,
    describeExpiry?: () => string | undefined,
  ) {
    this.#files = files;
    this.#read = read;
    this.#describeExpiry = describeExpiry;
    this.#polledFingerprint = this.#loadedFingerprint = this.#fingerprint();
    this.#current = read(false);
  }

  get current(): Value {
    return this.#current;
  }

  /** Starts polling, which does not keep the process alive. */
  watch(context: ReloadContext, delayMs = POLL_MS): void {
    this.#timer = context.clock.setTimer(delayMs, () => {
      const fingerprint = this.#fingerprint();
      const isStable = fingerprint === this.#polledFingerprint;
      this.#polledFingerprint = fingerprint;
      this.watch(context, isStable ? POLL_MS : DEBOUNCE_MS);
      // Unusable files are read at every poll, because a certificate becomes valid without a write.
      const isDue = fingerprint !== this.#loadedFingerprint || this.#loggedProblem !== undefined;
      if (isStable && isDue) this.#reload(context.logger);
      if (isStable) this.#reportExpiry(context.logger);
    });
  }

  close(): void {
    this.#timer?.cancel();
  }

  #reload(logger: Logger | undefined): void {
    const options = this.#files.map(({ option }) => option).join(", ");
    try {
      const next = this.#read(true);
      const hasChanged =
        this.#loggedProblem !== undefined || !isDeepStrictEqual(next, this.#current);
      this.#current = next;
      this.#loadedFingerprint = this.#polledFingerprint;
      this.#loggedProblem = undefined;
      if (hasChanged) logger?.info("reloaded the credentials for the authority", { options });
    } catch (error) {
      const { message } = error as InvalidArgumentError;
      if (message === this.#loggedProblem) return;
      this.#loggedProblem = message;
      logger?.warn(
        "could not reload the credentials for the authority; the previous ones stay in use until the files are fixed",
        { options, why: message },
      );
    }
  }

  #reportExpiry(logger: Logger | undefined): void {
    const why = this.#describeExpiry?.();
    if (why === undefined || why === this.#loggedExpiry) return;
    this.#loggedExpiry = why;
    logger?.warn(
      "the client certificate has expired; the authority will refuse new connections until the files are renewed",
      { why },
    );
  }

  #fingerprint(): string {
    return this.#files.map(({ fingerprint }) => fingerprint).join("\n");
  }
}
