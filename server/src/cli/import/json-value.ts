import { checkDepth, DecodeError } from "./unreadable.ts";

/**
 * Parses JSON. Throws a `DecodeError` for deep nesting and for a repeated key, because parsers
 * disagree on which of its values counts. Throws a `SyntaxError` for invalid JSON.
 */
export function parseJson(text: string): unknown {
  // The keys seen so far in each open object or array.
  const open: (Set<unknown> | undefined)[] = [];
  let [start, end] = [0, 0];
  for (let at = 0; at < text.length; at += 1) {
    const character = text[at];
    if (character === '"') {
      [start, end] = [at, endOfString(text, at)];
      at = end - 1;
    } else if (character === "{" || character === "[") {
      checkDepth(open.push(undefined));
    } else if (character === "}" || character === "]") {
      open.pop();
    } else if (character === ":") {
      const keys = open.pop() ?? new Set();
      const key: unknown = JSON.parse(text.slice(start, end));
      if (keys.has(key)) throw new DecodeError("has the same JSON key twice in one object");
      open.push(keys.add(key));
      // A second colon without a new key is a syntax error.
      start = end;
    }
  }
  return JSON.parse(text);
}

/** Returns the index after the closing quote of the string that begins at `start`. */
function endOfString(text: string, start: number): number {
  let at = start + 1;
  while (at < text.length && text[at] !== '"') at += text[at] === "\\" ? 2 : 1;
  return at + 1;
}
