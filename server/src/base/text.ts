import { readSmallFile } from "./files.js";

const { TextDecoder } = process.getBuiltinModule("node:util");

/**
 * Decodes text as an editor or a shell saved it: UTF-8 or UTF-16, with or without a byte-order
 * mark. The result has no mark, and every line ends in `\n`.
 *
 * Invalid bytes become U+FFFD instead of an error, because they are harmless in a comment. A
 * caller must refuse a value that contains that character.
 */
export function decodeText(bytes: Buffer): string {
  return decoderFor(bytes).decode(bytes).replaceAll(/\r\n?/g, "\n");
}

/** Reads a file with `decodeText`. Throws an `UnreadableFileError` as `readSmallFile` does. */
export function readTextFile(path: string, bytesMax: number): string {
  return decodeText(readSmallFile(path, bytesMax));
}

/** Reads a file that holds one secret, without the white space around it. */
export function readSecretFile(path: string, bytesMax: number): string {
  return readTextFile(path, bytesMax).trim();
}

/** Creates a text decoder for the encoding detected from a stream's first bytes. */
export function decoderFor(start: Buffer): InstanceType<typeof TextDecoder> {
  return new TextDecoder(encodingOf(start));
}

/**
 * Detects the encoding from the byte-order mark. Without a mark, it recognizes UTF-16 by the zero
 * bytes in the first two characters, which works if they are ASCII.
 */
function encodingOf([first, second, third, fourth]: Buffer): string {
  if (first === 0xff && second === 0xfe) return "utf-16le";
  if (first === 0xfe && second === 0xff) return "utf-16be";
  if (first !== 0 && second === 0 && third !== 0 && fourth === 0) return "utf-16le";
  if (first === 0 && second !== 0 && third === 0 && fourth !== 0) return "utf-16be";
  return "utf-8";
}
