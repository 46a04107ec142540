// eslint-disable-next-line no-restricted-imports -- only the types; the package is loaded on demand
import type * as Encoding from "@exodus/bytes/encoding-lite.js";

import { readSmallFile, UnreadableFileError } from "./files.ts";
import { require } from "./require.ts";

/** Loads the WHATWG's Encoding Standard, which a command that reads no text does not need. */
export function encodingStandard(): typeof Encoding {
  return require("@exodus/bytes/encoding-lite.js") as typeof Encoding;
}

/** Says why text was refused, and how to fix it. It is phrased to follow "it". */
export const UNMARKED_UTF16 =
  "has zero bytes between its characters, as UTF-16 without a byte-order mark does: save it as UTF-8";

/** True for decoded text that was UTF-16 without a byte-order mark, or that has such a part. */
export function isUnmarkedUtf16(text: string): boolean {
  return /\0[^\0]\0/.test(text);
}

/**
 * Decodes text as UTF-8, or as UTF-16 if it begins with that byte-order mark. The result has no
 * mark, and every line ends in `\n`. Throws an `UnreadableFileError` that refers to the text as
 * `name` if it is UTF-16 without a mark.
 *
 * Invalid bytes become U+FFFD instead of an error, because they are harmless in a comment. A
 * caller must refuse a value that contains that character.
 */
export function decodeText(bytes: Buffer, name: string): string {
  const text = encodingStandard().legacyHookDecode(bytes);
  if (isUnmarkedUtf16(text)) throw new UnreadableFileError(name, UNMARKED_UTF16);
  return text.replaceAll(/\r\n?/g, "\n");
}

/** Reads a file with `readSmallFile` and `decodeText`, and throws as they do. */
export function readTextFile(path: string, bytesMax: number): string {
  return decodeText(readSmallFile(path, bytesMax), path);
}

/** Reads a file that holds one secret, without the white space around it. */
export function readSecretFile(path: string, bytesMax: number): string {
  return readTextFile(path, bytesMax).trim();
}
