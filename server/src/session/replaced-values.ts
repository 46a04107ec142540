import { keyDigest } from "./partition.ts";

/*
 * A session remembers a digest of the first private value that an update overwrote or removed under
 * each key. That is the value from the login, such as a refresh token that is now spent, and a repeated
 * login must not bring it back.
 *
 * The digests are a private attribute, so that they are encrypted and every release preserves them.
 * No request can name its key, and no response or limit includes it.
 */

type Attributes = ReadonlyMap<string, string>;

const DIGESTS_KEY = "";
/** An entry is the key's digest and the value's digest, each of this length. */
const DIGEST_LENGTH = 10;
const ENTRIES_MAX = 256;

/** Returns stored private attributes without the digests. */
export function withoutDigests(stored: Attributes): Map<string, string> {
  const attributes = new Map(stored);
  attributes.delete(DIGESTS_KEY);
  return attributes;
}

/** Adds the digests to the result of an update. */
export function afterUpdate(stored: Attributes, after: Attributes): Map<string, string> {
  const entries = entriesOf(stored);
  for (const [key, value] of withoutDigests(stored)) {
    if (after.get(key) === value || entries.length === ENTRIES_MAX) continue;
    const prefix = digest(key);
    if (!entries.some((entry) => entry.startsWith(prefix))) entries.push(entryOf(key, value));
  }
  return withEntries(after, entries);
}

/** Adds the digests to the result of a login, whose values count as the first of their keys. */
export function afterLogin(
  stored: Attributes,
  after: Attributes,
  set: Attributes,
): Map<string, string> {
  const prefixes = new Set([...set.keys()].map((key) => digest(key)));
  const entries = entriesOf(stored).filter((entry) => !prefixes.has(entry.slice(0, DIGEST_LENGTH)));
  return withEntries(after, entries);
}

/** True if the session had this value first, and an update has replaced it. */
export function wasReplaced(stored: Attributes, key: string, value: string): boolean {
  return entriesOf(stored).includes(entryOf(key, value));
}

function entriesOf(stored: Attributes): string[] {
  return stored.get(DIGESTS_KEY)?.split(" ") ?? [];
}

function withEntries(attributes: Attributes, entries: readonly string[]): Map<string, string> {
  const stored = new Map(attributes);
  return entries.length === 0 ? stored : stored.set(DIGESTS_KEY, entries.join(" "));
}

function entryOf(key: string, value: string): string {
  return digest(key) + digest(key, value);
}

function digest(...parts: readonly string[]): string {
  return keyDigest(...parts).slice(0, DIGEST_LENGTH);
}
