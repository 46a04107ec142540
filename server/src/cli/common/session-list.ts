import { parseSessionId, parseToken } from "../../session/token.ts";
import { CommandError, EXIT } from "./exit.ts";
import { readInput, STDIN } from "./input.ts";

/** Enough for a million ids with quotes and CRLF. */
const LIST_BYTES_MAX = 32 * 1024 * 1024;
/** Checking stops after this many invalid lines. */
const PROBLEMS_MAX = 10;

/**
 * Matches a comment, a table border from an SQL client, an empty row, or a spreadsheet's `sep=`
 * line.
 */
const IGNORED = /^(?:#.*|sep=.|[\s"'+,;=|-]*)$/;
/** One cell with the quotes and separators that exports put around it, or a line of `--json`. */
const ONE_CELL = /^(?:\{"session_id":)?[\s"',;=|]*(\w+)[\s"',;|}]*$/;
/**
 * Matches a column name, but not a long run of letters and digits, which is probably a damaged id.
 */
const HEADER = /^(?!.*[\da-z]{20})[\s"'|]*[\p{L}_][\p{L}\d _.()-]{0,63}["',;|]*$/iu;

/**
 * Reads a list of session ids, one per line, from a file or from standard input (`-`). Ends the
 * command if any line is invalid. Errors do not quote a line, because it can hold a token.
 */
export function readSessionIds(file: string): readonly string[] {
  const name = file === "-" ? "standard input" : file;
  const ids = new Set<string>();
  const problems: string[] = [];
  let isFirst = true;
  for (const [number, line] of rows(readInput(file === "-" ? STDIN : file, name, LIST_BYTES_MAX))) {
    const cell = ONE_CELL.exec(line)?.[1] ?? "";
    if (parseSessionId(cell) !== undefined) ids.add(cell);
    else if (!isFirst || !HEADER.test(line)) problems.push(`line ${number} ${causeOf(line, cell)}`);
    else process.stderr.write(`Skipped line ${number} of ${name} as a header\n`);
    isFirst = false;
    if (problems.length === PROBLEMS_MAX) break;
  }
  if (problems.length === 0) return [...ids];
  throw new CommandError(
    EXIT.usage,
    [`Cannot use ${name}. No session was revoked.`, ...problems].join("\n  "),
  );
}

/** Yields the lines that have content, with their numbers, without holding all lines at once. */
function* rows(text: string): Generator<readonly [number, string], void> {
  for (let [start, number] = [0, 1]; start < text.length; number += 1) {
    const found = text.indexOf("\n", start);
    const end = found < 0 ? text.length : found;
    const line = end === start ? "" : text.slice(start, end).trim();
    if (line !== "" && !IGNORED.test(line)) yield [number, line];
    start = end + 1;
  }
}

function causeOf(line: string, cell: string): string {
  if (parseToken(cell) !== undefined) return "is a token; list session ids instead";
  if (/[\t,;|][ "']*\w/.test(line.slice(1, 1000))) {
    return "has several columns; keep only the column of session ids";
  }
  return "is not a session id (24 letters and digits that begin with 00 to 0f)";
}
