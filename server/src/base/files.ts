import { dirname } from "node:path";

const { existsSync, readFileSync, statSync } = process.getBuiltinModule("node:fs");
const { getSystemErrorMap } = process.getBuiltinModule("node:util");

/** The errors of a platform, file system or permission that does not allow the flush. */
const UNSUPPORTED = ["EACCES", "EPERM", "EISDIR", "EINVAL", "ENOTSUP"];

/** Flushes a directory. A new or renamed file survives a power failure only after that. */
export async function syncDirectory(path: string): Promise<void> {
  try {
    const directory = await process.getBuiltinModule("node:fs").promises.open(path);
    await directory.sync().finally(() => directory.close());
  } catch (error) {
    if (!UNSUPPORTED.includes((error as NodeJS.ErrnoException).code ?? "")) throw error;
  }
}

/**
 * Thrown if a file cannot be read. `why` is phrased to follow "it", as in "cannot be read
 * (ENOENT)", and never quotes the file's content.
 */
export class UnreadableFileError extends Error {
  override readonly name = "UnreadableFileError";
  readonly why: string;

  constructor(path: string, why: string) {
    super(`Cannot read ${path}: it ${why}`);
    this.why = why;
  }
}

/**
 * Reads a file that the operator has configured. Throws an `UnreadableFileError` if it is not a
 * regular file or is larger than `bytesMax`.
 *
 * These checks protect a running server: reading a pipe could block it forever, and a large file
 * named by mistake could exhaust its memory.
 */
export function readSmallFile(path: string, bytesMax: number): Buffer {
  try {
    const file = statSync(path);
    if (!file.isFile()) {
      throw new UnreadableFileError(path, "must be a regular file");
    }
    if (file.size > bytesMax) {
      throw new UnreadableFileError(
        path,
        `has ${file.size} bytes and must have at most ${bytesMax}`,
      );
    }
    return readFileSync(path);
  } catch (error) {
    if (error instanceof UnreadableFileError) throw error;
    throw new UnreadableFileError(path, `cannot be read ${describeFileError(error)}`);
  }
}

/** Describes a failed file operation without its path, as in `(EACCES): permission denied`. */
export function describeFileError(error: unknown): string {
  const { code = "unknown", errno = 0 } = error as NodeJS.ErrnoException;
  const meaning = getSystemErrorMap().get(errno)?.[1];
  return meaning === undefined ? `(${code})` : `(${code}): ${meaning}`;
}

/**
 * Names the file of a secret in a message: by its path if the file or its directory exists, and
 * otherwise by `description`, because the secret itself may have been given in place of a path.
 */
export function nameOfSecretFile(path: string, description: string): string {
  const directory = dirname(path);
  const isPath = existsSync(path) || (directory.length > 1 && existsSync(directory));
  return isPath ? path : description;
}
