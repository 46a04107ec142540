// The paths of `--unless` and `--map actor=` restrict only the sessions that have them, so a typo
// would silently grant more. A store may also have no such session, which is no error.

import type { Fields } from "./fields.js";
import { fieldsOf, type Mapping } from "./mapping.js";
import type { ReadRecords } from "./record-reader.js";
import { UnreadableError } from "./unreadable.js";

/** A path that no session has, although some session has a name much like it. */
export class MistypedPathError extends Error {
  override readonly name = "MistypedPathError";
}

/** The names of one record that are compared, the outermost first. */
const NAMES_MAX = 10_000;
const NAME_LENGTH_MAX = 200;

/** A shorter name is within one edit of too many others. */
const TYPO_LENGTH_MIN = 4;

/**
 * Reads sessions until it has seen each of these paths, and returns those that no session has.
 * Throws a `MistypedPathError` if one of them looks like a mistake.
 */
export async function findUnusedMarkers(
  pages: AsyncIterable<ReadRecords>,
  mapping: Mapping,
): Promise<string[]> {
  const paths = [mapping.unless ?? [], mapping.map?.actor ?? []].flat();
  // Each path not seen yet, with a similar name that was seen.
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
      // The import refuses this record.
      if (!(error instanceof UnreadableError)) throw error;
    }
  }
}

function similarName(fields: Fields, wanted: string): string | undefined {
  const plain = simplified(wanted);
  let count = 0;
  for (const name of fields.names()) {
    if ((count += 1) > NAMES_MAX) break;
    if (name.length <= NAME_LENGTH_MAX && isSimilar(plain, simplified(name))) return name;
  }
  return undefined;
}

function simplified(name: string): string {
  return name.toLowerCase().replaceAll(/^sessionattr:|[\s_-]/g, "");
}

/** Returns whether two names are equal but for one added, changed or swapped character. */
function isSimilar(a: string, b: string): boolean {
  if (a === b) return true;
  if (Math.max(a.length, b.length) < TYPO_LENGTH_MIN) return false;
  let at = 0;
  while (a[at] === b[at]) at += 1;
  const [restA, restB] = [a.slice(at + 1), b.slice(at + 1)];
  const isSwap = a[at] === b[at + 1] && a[at + 1] === b[at] && restA.slice(1) === restB.slice(1);
  return isSwap || restA === restB || restA === b.slice(at) || a.slice(at) === restB;
}
