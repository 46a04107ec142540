import { describeFileError, UnreadableFileError } from "../../base/files.ts";
import { decodeText, encodingStandard, isUnmarkedUtf16, UNMARKED_UTF16 } from "../../base/text.ts";
import { CommandError, EXIT } from "./exit.ts";

const { closeSync, openSync, readSync } = process.getBuiltinModule("node:fs");

export const STDIN = 0;

const LINE_LENGTH_MAX = 1024 * 1024;

/**
 * Reads a text file or a pipe; unlike the server, a command can afford to block. Errors refer to
 * the file as `name` and omit the path, because a secret may have been set in place of the path.
 */
export function readInput(path: string | typeof STDIN, name: string, bytesMax: number): string {
  const bytes = Buffer.allocUnsafe(bytesMax + 1);
  let length = 0;
  try {
    const file = path === STDIN ? path : openSync(path, "r");
    for (let read = -1; read !== 0 && length <= bytesMax; length += read) {
      read = readSync(file, bytes, length, bytes.length - length, null);
    }
    if (file !== STDIN) closeSync(file);
  } catch (error) {
    throw new CommandError(EXIT.usage, `Cannot read ${name} ${describeFileError(error)}`);
  }
  if (length > bytesMax) {
    throw new CommandError(
      EXIT.usage,
      `Cannot read ${name}: it is larger than the limit of ${bytesMax} bytes`,
    );
  }
  try {
    return decodeText(bytes.subarray(0, length), name);
  } catch (error) {
    if (!(error instanceof UnreadableFileError)) throw error;
    throw new CommandError(EXIT.usage, error.message);
  }
}

/** Decodes a stream by its byte-order mark, as `decodeText` does for a whole file. */
async function* decodeStream(chunks: AsyncIterable<Buffer>): AsyncGenerator<string, void> {
  const { getBOMEncoding, TextDecoder } = encodingStandard();
  let decoder: InstanceType<typeof TextDecoder> | undefined;
  let start = Buffer.alloc(0);
  for await (const chunk of chunks) {
    if (decoder !== undefined) {
      yield decoder.decode(chunk, { stream: true });
      continue;
    }
    start = Buffer.concat([start, chunk]);
    // Wait for the second half of a UTF-16 mark, but not after any other byte, such as a typed Enter.
    if (start.length === 1 && start.readUint8() >= 0xfe) continue;
    decoder = new TextDecoder(getBOMEncoding(start) ?? "utf-8");
    yield decoder.decode(start, { stream: true });
  }
  yield decoder?.decode() ?? start.toString();
}

/** Yields the lines of standard input as they arrive. */
export async function* standardInputLines(): AsyncGenerator<string, void> {
  let [rest, count] = ["", 0];
  for await (const text of decodeStream(process.stdin)) {
    // A CR at the end of a chunk can be the first half of a CRLF.
    const lines = (rest + text).split(/\r?\n|\r(?!$)/);
    // Only the first line is checked, so that a damaged line does not end the reading of an archive.
    if (count === 0 && isUnmarkedUtf16(lines[0] ?? "")) {
      throw new CommandError(EXIT.usage, `Cannot read standard input: it ${UNMARKED_UTF16}`);
    }
    rest = lines.pop() ?? "";
    count += lines.length;
    yield* lines;
    if (rest.length > LINE_LENGTH_MAX) {
      throw new CommandError(
        EXIT.usage,
        `Cannot read standard input: line ${count + 1} is longer than ${LINE_LENGTH_MAX} characters`,
      );
    }
  }
  if (rest !== "") yield rest.replace(/\r$/, "");
}

/** Asks the operator to type the number of sessions to revoke. Ends the command on any other reply. */
export async function confirmCount(
  count: bigint,
  { prefix = "", suffix = "" }: { readonly prefix?: string; readonly suffix?: string } = {},
): Promise<void> {
  const sessions = `${prefix}${count} ${count === 1n ? "session" : "sessions"}${suffix}`;
  await confirm(`This will revoke ${sessions}.`, String(count));
}

/** Prints a warning and asks the operator to type `word`. Ends the command on any other reply. */
export async function confirm(warning: string, word: string): Promise<void> {
  process.stderr.write(`${warning} Type ${word} to confirm: `);
  for await (const answer of standardInputLines()) {
    if (answer.trim() === word) return;
    throw new CommandError(
      EXIT.failed,
      `Cancelled, because you did not type ${word}. No session was revoked.`,
    );
  }
  throw new CommandError(
    EXIT.failed,
    "Cancelled, because standard input ended without a confirmation. No session was revoked. In a script, pass --yes.",
  );
}
