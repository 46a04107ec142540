import { describeFileError } from "../../base/files.js";
import { decoderFor, decodeText } from "../../base/text.js";
import { CommandError, EXIT } from "./exit.js";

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
  return decodeText(bytes.subarray(0, length));
}

/** Yields the lines of standard input as they arrive, decoded as `decodeText` does. */
export async function* standardInputLines(): AsyncGenerator<string, void> {
  let decoder: ReturnType<typeof decoderFor> | undefined;
  let [rest, count] = ["", 0];
  for await (const chunk of process.stdin as AsyncIterable<Buffer>) {
    decoder ??= decoderFor(chunk);
    // A CR at the end of a chunk can be the first half of a CRLF.
    const lines = (rest + decoder.decode(chunk, { stream: true })).split(/\r?\n|\r(?!$)/);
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
