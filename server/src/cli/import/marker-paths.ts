// Detects typos in the field paths of `--unless` and `--map actor=`. These options restrict only
// the sessions that contain the path, so a typo would silently import sessions without the
// restriction. An unmatched path alone is not an error, because the source may have no such
// session.

import type { Fields } from "./fields.ts";
import { fieldsOf, type Mapping } from "./mapping.ts";
import type { RecordBatch } from "./record-reader.ts";
import { UnreadableError } from "./unreadable.ts";

/** The error for a field path that matches no session, although a similar field name exists. */
export class MistypedPathError extends Error {
  override readonly name = "MistypedPathError";
}

/** The maximum number of field names to compare per record, starting with the outermost. */
const NAMES_MAX = 10_000;
const NAME_LENGTH_MAX = 200;

/**
 * The minimum name length for typo detection. Shorter names are within one edit of too many others.
 */
const TYPO_LENGTH_MIN = 4;

/**
 * Scans sessions until it has found every path of `--unless` and `--map actor=`, and returns the
 * paths that no session contains. Throws a `MistypedPathError` if one of them looks like a typo.
 */
export async function findUnusedMarkers(
  pages: AsyncIterable<RecordBatch>,
  mapping: Mapping,
): Promise<string[]> {
  const paths = [mapping.unless ?? [], mapping.map?.actor ?? []].flat();
  // Maps each path that has not been found yet to a similar field name, if one was found.
  const unused = new Map<string, string | undefined>(paths.map((path) => [path, undefined]));
  if (unused.size === 0) return [];
  for await (const { records } of pages) {
    for (const record of records) inspect(fieldsOf(record, mapping), unused);
    if (unused.size === 0) break;
  }
  for (const [path, similar] of unused) {
    if (similar === undefined) continue;
    throw new MistypedPathError(
      `No session has the path ${path}, but some have a field named ${similar}. ` +
        "Nothing was imported. Correct the path, or omit the option if no session needs it",
    );
  }
  return [...unused.keys()];
}

function inspect(fields: Fields, unused: Map<string, string | undefined>): void {
  for (const [path, similar] of unused) {
    try {
      const { value, missing } = fields.locate(path);
      if (missing === undefined) unused.delete(path);
      else if (similar === undefined && value !== null)
        unused.set(path, similarName(fields, missing));
    } catch (error) {
      // Skip an unreadable record here, because the import itself rejects it.
      if (!(error instanceof UnreadableError)) throw error;
    }
  }
}

function similarName(fields: Fields, missingName: string): string | undefined {
  const normalized = normalizeName(missingName);
  let count = 0;
  for (const name of fields.names()) {
    if ((count += 1) > NAMES_MAX) break;
    if (name.length <= NAME_LENGTH_MAX && isSimilar(normalized, normalizeName(name))) return name;
  }
  return undefined;
}

function normalizeName(name: string): string {
  return name.toLowerCase().replaceAll(/^sessionattr:|[\s_-]/g, "");
}

/** Returns true if two names are equal or differ by one added, changed or transposed character. */
function isSimilar(a: string, b: string): boolean {
  if (a === b) return true;
  if (Math.max(a.length, b.length) < TYPO_LENGTH_MIN) return false;
  let at = 0;
  while (a[at] === b[at]) at += 1;
  const [restA, restB] = [a.slice(at + 1), b.slice(at + 1)];
  const isSwap = a[at] === b[at + 1] && a[at + 1] === b[at] && restA.slice(1) === restB.slice(1);
  return isSwap || restA === restB || restA === b.slice(at) || a.slice(at) === restB;
}
