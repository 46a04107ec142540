import { fileChains } from "../base/certificate-expiry.ts";
import type { ExpiryMonitor } from "../base/expiry-monitor.ts";
import { nameOfSecretFile, UnreadableFileError } from "../base/files.ts";
import type { Log } from "../base/log.ts";
import { Reloadable, stateOf } from "../base/reloadable.ts";
import { readSecretFile } from "../base/text.ts";
import type { RedisCredentials } from "../store/redis/connection/login.ts";
import {
  CertificateError,
  readCertificates,
  readIdentity,
} from "../transport/certificate-files.ts";

/** The files and names with which to log in to Redis and its Sentinels. */
export interface RedisCredentialFiles {
  /** A file that contains only the password. White space around it is ignored. */
  readonly passwordPath: string | undefined;
  /** A PEM file with the CA certificates that verify Redis. */
  readonly caPath: string | undefined;
  /** A PEM file with the client certificate. */
  readonly certPath?: string | undefined;
  /** A PEM file with the private key of the client certificate. */
  readonly keyPath?: string | undefined;
  /** The name that the certificate of every server must have. */
  readonly serverName?: string | undefined;
  readonly sentinelUser?: string | undefined;
  /** Like `passwordPath`, for the Sentinels. */
  readonly sentinelPasswordPath?: string | undefined;
}

/** Returns the current credentials. */
export interface LiveRedisCredentials {
  (): RedisCredentials;
  /** Reads the files, and logs each unusable one even if it has been logged before. */
  reload(): void;
  /** Reads the files, and returns true if any is unusable. */
  isRejected(): boolean;
}

/** An unreadable or invalid password file. The message names the file and never its content. */
export class PasswordFileError extends Error {
  override readonly name = "PasswordFileError";
}

/** Redis limits the arguments of a client that has not logged in to this size. */
const PASSWORD_BYTES_MAX = 16_384;

/**
 * Reads the credentials, and returns a function that returns the current ones. An operator can
 * therefore rotate a password or certificate by replacing its file (S-49). If a file becomes
 * unusable, the error is logged and its previous content stays in use. This starts `expiry`, which
 * then checks the files and the servers' certificates.
 *
 * Throws a `PasswordFileError` or a `CertificateError` if the first read fails.
 */
export function redisCredentials(
  files: RedisCredentialFiles,
  log: Log,
  expiry?: ExpiryMonitor,
): LiveRedisCredentials {
  const { passwordPath, caPath, certPath, keyPath, sentinelPasswordPath } = files;
  const opened: Pick<Reloadable<unknown>, "reload" | "refresh" | "isRejected">[] = [];
  /** Calls `read` now and on every use. After a failure, it returns the last result. */
  function reloadOnUse<Value>(paths: string[], read: () => Value): () => Value {
    const value = openFiles(paths, read, log);
    opened.push(value);
    return () => {
      value.refresh();
      return value.current;
    };
  }
  function passwordIn(path: string | undefined, variable: string): (() => string) | undefined {
    return path === undefined ? undefined : reloadOnUse([path], () => readPassword(path, variable));
  }
  const password = passwordIn(passwordPath, "COATCHECK_REDIS_PASSWORD_FILE");
  const sentinelPassword = passwordIn(
    sentinelPasswordPath,
    "COATCHECK_REDIS_SENTINEL_PASSWORD_FILE",
  );
  const caCertificates =
    caPath === undefined ? undefined : reloadOnUse([caPath], cached([caPath], readCertificates));
  const identity =
    certPath === undefined || keyPath === undefined
      ? undefined
      : reloadOnUse([certPath, keyPath], cached([certPath, keyPath], readIdentity));
  expiry?.start(() => fileChains([certPath, identity?.().cert], [caPath, caCertificates?.()]));
  function current(): RedisCredentials {
    return {
      password: password?.(),
      tlsAuthority: caCertificates?.(),
      tlsIdentity: identity?.(),
      tlsServerName: files.serverName,
      onHandshake: expiry?.onHandshake,
      sentinelUser: files.sentinelUser,
      sentinelPassword: sentinelPassword?.(),
    };
  }
  function reload(): void {
    for (const value of opened) value.reload();
  }
  function isRejected(): boolean {
    // The files are not polled, and the next connection may be days away.
    for (const value of opened) value.refresh();
    return opened.some((value) => value.isRejected);
  }
  return Object.assign(current, { reload, isRejected });
}

/** Calls `read` now. A later failure is logged once for each change of the files or `reload`. */
function openFiles<Value>(paths: string[], read: () => Value, log: Log): Reloadable<Value> {
  return new Reloadable(read(), {
    paths: () => paths,
    read,
    onError: (error, isRepeat) => {
      if (isRepeat) return;
      const isExpected = error instanceof PasswordFileError || error instanceof CertificateError;
      log.error(
        {
          why: isExpected ? error.message : "an unexpected error occurred while reading the files",
        },
        "a Redis password or certificate file was rejected, so its previous content stays in use; fix the file",
      );
    },
  });
}

/** Reads files again only after they have changed, because parsing certificates is slow. */
function cached<Paths extends string[], Value>(
  paths: [...Paths],
  read: (...paths: Paths) => Value,
): () => Value {
  let last: { readonly state: string; readonly value: Value } | undefined;
  return () => {
    const state = stateOf(paths);
    if (last?.state !== state) last = { state, value: read(...paths) };
    return last.value;
  };
}

function readPassword(path: string, variable: string): string {
  const password = readPasswordFile(path, variable);
  if (password === "" || password.includes("\n")) {
    const found = password === "" ? "is empty" : "has several lines";
    throw new PasswordFileError(
      `Cannot use ${path}: it must contain one line with the Redis password, but ${found}`,
    );
  }
  return password;
}

function readPasswordFile(path: string, variable: string): string {
  try {
    return readSecretFile(path, PASSWORD_BYTES_MAX);
  } catch (error) {
    if (!(error instanceof UnreadableFileError)) throw error;
    const name = nameOfSecretFile(path, `the file that ${variable} names`);
    throw new PasswordFileError(`Cannot use ${name}: it ${error.why}`);
  }
}
