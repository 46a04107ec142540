import type { Log } from "../base/log.js";
import { nameOfSecretFile, readSmallFile, UnreadableFileError } from "../base/small-file.js";
import { decodeText } from "../base/text.js";
import type { RedisCredentials } from "../store/redis/link/connection.js";
import { CertificateError, readCertificates } from "../transport/certificate-files.js";

/** The files with the credentials for Redis. */
interface RedisCredentialFiles {
  /** A file with the password and nothing else, but the line end that editors leave. */
  readonly passwordPath: string | undefined;
  /** The authorities that sign the certificate of Redis, PEM. */
  readonly caPath: string | undefined;
}

/** A password that cannot be used. The message names the file and never its content. */
export class PasswordFileError extends Error {
  override readonly name = "PasswordFileError";
}

/** Redis takes longer ones, but a file of such a size is another file. */
const PASSWORD_BYTES_MAX = 1024;

/**
 * Reads the credentials now, and again with each call of the function that it returns, which
 * is before each attempt to connect. So a password or an authority is exchanged by exchanging
 * the file, and open connections go on (S-49). A file that cannot be used later leaves the
 * credentials as they were, and the log says so.
 *
 * Throws a `PasswordFileError` or `CertificateError` for a file that cannot be used now.
 */
export function redisCredentials(files: RedisCredentialFiles, log: Log): () => RedisCredentials {
  let current = read(files);
  return () => {
    try {
      current = read(files);
    } catch (error) {
      const isOurs = error instanceof PasswordFileError || error instanceof CertificateError;
      const why = isOurs ? error.message : "an unexpected error occurred while reading the files";
      log.error(
        { why },
        "the Redis password or CA file was rejected, so the previous credentials stay in use; fix the file",
      );
    }
    return current;
  };
}

function read({ passwordPath, caPath }: RedisCredentialFiles): RedisCredentials {
  const [password, ...others] = passwordPath === undefined ? [] : readPasswords(passwordPath);
  return {
    password,
    ...(others.length > 0 && { otherPasswords: others }),
    tlsAuthority: caPath === undefined ? undefined : readCertificates(caPath),
  };
}

/**
 * Returns what a file may mean, in the order to try. A space at either end may be part of the
 * password or a slip, and Redis may have been given the file's bytes with their byte-order mark.
 */
function readPasswords(path: string): readonly string[] {
  const bytes = readBytes(path);
  const lines = decodeText(bytes).split("\n");
  const [line, second] = lines.filter((each) => each.trim() !== "");
  const undecoded = bytes.toString("utf8").replace(/\r?\n$/, "");
  const readings = [line, line?.trim(), /[\r\n]/.test(undecoded) ? undefined : undecoded];
  const passwords = readings.filter((reading): reading is string => Boolean(reading));
  if (passwords.length === 0 || second !== undefined) {
    const found = second === undefined ? "is empty" : "has several lines";
    throw new PasswordFileError(
      `Cannot use ${path}: it must contain one line with the Redis password, but ${found}`,
    );
  }
  return [...new Set(passwords)];
}

function readBytes(path: string): Buffer {
  try {
    return readSmallFile(path, PASSWORD_BYTES_MAX);
  } catch (error) {
    if (!(error instanceof UnreadableFileError)) throw error;
    const name = nameOfSecretFile(path, "the file that COATCHECK_REDIS_PASSWORD_FILE names");
    throw new PasswordFileError(`Cannot use ${name}: it ${error.why}`);
  }
}
