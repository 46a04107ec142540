import { Composer, CST, type ErrorCode, Lexer, type ParsedNode, Parser } from "yaml";

/** A fault in a YAML document. The message fits after "line 3" and quotes no value. */
export class YamlError extends Error {
  override readonly name = "YamlFault";
  /** The position of the fault in the text. */
  readonly offset: number;

  constructor(offset: number, message: string) {
    super(message);
    this.offset = offset;
  }
}

/** Limits the parsing time. A 4 MiB file has fewer tokens, unless it is mostly blank lines. */
const TOKENS_MAX = 1_500_000;
/** Limits the parser's memory. The syntax tree of this many entries fits in a 512 MB heap. */
const ENTRIES_MAX = 350_000;
/** The marks that begin an entry or a collection. */
const ENTRY_MARKS: ReadonlySet<string> = new Set(["-", ",", ":", "?", "[", "{"]);
/** No setting is nested deeper than five levels. */
const DEPTH_MAX = 32;
/** Twice the longest list that a schema allows. */
const SIBLINGS_MAX = 20_000;
/** Four times the longest path. */
const SCALAR_CHARS_MAX = 16_384;

/** The parser's own messages are not shown, because they can quote a secret from the file. */
const HINTS: Readonly<Partial<Record<ErrorCode, string>>> = {
  BAD_ALIAS: 'put a value that begins with * or & in quotes, such as "*"',
  BAD_DQ_ESCAPE: "put a value with backslashes in single quotes",
  BAD_INDENT: "check the indentation, and that every bracket is closed",
  BAD_SCALAR_START: "put a value that begins with a special character in quotes",
  BLOCK_AS_IMPLICIT_KEY: "check the indentation, and put a value with a colon in quotes",
  MISSING_CHAR:
    "check the indentation, and look for a missing quote, bracket, comma, colon or space",
  MULTILINE_IMPLICIT_KEY: "check the indentation, and that a colon and a space follow each key",
  MULTIPLE_DOCS: "the file must contain only one YAML document",
  TAB_AS_INDENT: "indent with spaces, not tabs",
  TAG_RESOLVE_FAILED: "put a value that begins with ! in quotes",
};

/**
 * Parses one YAML document in bounded time and memory, and returns its root.
 * Throws a `YamlError` for the first syntax error, and if the text exceeds a limit.
 */
export function parseDocumentRoot(text: string): ParsedNode | null {
  refuseTooManyTokens(text);
  // The library would compare every key of a map with every other.
  const composer = new Composer({ uniqueKeys: false });
  // The library would collect every error with its stack: gigabytes for a file full of them.
  let firstError: YamlError | undefined;
  function onError(source: number | number[] | { offset: number }, code: ErrorCode): never {
    const [at = 0] = [source].flat();
    firstError ??= syntaxError(typeof at === "number" ? at : at.offset, code);
    throw firstError;
  }
  Object.assign(composer, { onError });
  const [document, second, third] = composer.compose(tokensOf(text), true, text.length);
  const [error] = document?.errors ?? [];
  if (error !== undefined) throw syntaxError(error.pos[0], error.code);
  // A last line of --- begins a second document that holds nothing.
  if (second !== undefined && (third !== undefined || !isBlank(text.slice(second.range[0])))) {
    throw syntaxError(second.range[0], "MULTIPLE_DOCS");
  }
  return document?.contents ?? null;
}

/** True if a text holds nothing but white space, comments and document markers. */
export function isBlank(text: string): boolean {
  return text.split("\n").every((line) => /^(?:---|\.\.\.)?\s*(?:[#%]|$)/.test(line));
}

/** Counts the tokens without building anything, which is several times faster than parsing. */
function refuseTooManyTokens(text: string): void {
  let [count, entries, brackets, offset] = [0, 0, 0, 0];
  for (const source of new Lexer().lex(text)) {
    if (source === CST.SCALAR || source === CST.DOCUMENT || source === CST.FLOW_END) continue;
    if (source === "[" || source === "{") brackets += 1;
    if (source === "]" || source === "}") brackets -= 1;
    if (brackets > DEPTH_MAX) throw tooDeep(offset);
    if (ENTRY_MARKS.has(source)) entries += 1;
    if (entries > ENTRIES_MAX) {
      throw new YamlError(offset, `exceeds the limit of ${ENTRIES_MAX} entries in the file`);
    }
    count += 1;
    if (count > TOKENS_MAX) {
      const kinds = "each key, value, punctuation mark, run of spaces and line end counts as one";
      throw new YamlError(offset, `exceeds the limit of ${TOKENS_MAX} tokens (${kinds})`);
    }
    offset += source.length;
  }
}

function* tokensOf(text: string): Generator<CST.Token> {
  const parser = new Parser();
  for (const source of new Lexer().lex(text)) {
    if (!/^[# ]/.test(source)) checkScalar(source, parser.offset);
    for (const token of parser.next(source)) {
      if (token.type === "error") throw syntaxError(token.offset, "UNEXPECTED_TOKEN");
      yield token;
    }
    // The stack also holds the document and the current scalar.
    if (parser.stack.length > DEPTH_MAX + 2) throw tooDeep(parser.offset);
    if (ENTRY_MARKS.has(source) && parser.stack.some(hasTooManyItems)) {
      const message = `exceeds the limit of ${SIBLINGS_MAX} entries in one list or map`;
      throw new YamlError(parser.offset, message);
    }
  }
  yield* parser.end();
}

function hasTooManyItems(token: CST.Token): boolean {
  return "items" in token && token.items.length > SIBLINGS_MAX;
}

function checkScalar(source: string, offset: number): void {
  if (source.length > SCALAR_CHARS_MAX) {
    throw new YamlError(
      offset,
      `has a value of ${source.length} characters, which exceeds the limit of ${SCALAR_CHARS_MAX} characters`,
    );
  }
  if (source.includes("\ufffd")) {
    throw new YamlError(offset, "has bytes that are not UTF-8: save the file as UTF-8");
  }
}

function tooDeep(offset: number): YamlError {
  return new YamlError(offset, `exceeds the limit of ${DEPTH_MAX} levels of nesting`);
}

function syntaxError(offset: number, code: ErrorCode): YamlError {
  const hint = HINTS[code];
  return new YamlError(
    offset,
    `is not valid YAML (${code})${hint === undefined ? "" : `: ${hint}`}`,
  );
}
