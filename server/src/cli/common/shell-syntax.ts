/*
 * Finds the values in an environment file that a shell would read differently. The reader takes a
 * value literally, apart from the white space and one pair of quotes around it.
 */

type SyntaxRule = readonly [pattern: RegExp, warning: string];

const QUOTING_HINT = "If you mean that, put the whole value in single quotes.";

/** The syntax that a shell also interprets inside double quotes. */
const EXPANSIONS: readonly SyntaxRule[] = [
  [/\$[\w{(]|`[^`]*`/, `$ and backticks are not expanded, and stay in the value. ${QUOTING_HINT}`],
  [
    /\\(?:[\s"'$#]|$)/,
    `a backslash neither escapes nor continues a line, and stays in the value. ${QUOTING_HINT}`,
  ],
];

const UNQUOTED: readonly SyntaxRule[] = [
  [
    /\s#/,
    `the # and the text after it are part of the value. Put a comment on its own line. ${QUOTING_HINT}`,
  ],
  ...EXPANSIONS,
  [/^\s*~/, `~ is not expanded to a home directory, and stays in the value. ${QUOTING_HINT}`],
  [/;$/, `the final semicolon is part of the value. ${QUOTING_HINT}`],
  [
    /\s(?:COATCHECK|OTEL)_\w+=/,
    "a line sets one variable, so the second assignment is part of the value.",
  ],
  [
    /^\s*["']|["']$|"[^"]*"|'[^']*'/,
    "quotes are removed only as one pair around the whole value. Check this value's quotes.",
  ],
];

/** Returns a warning about the text after a variable's `=`, or undefined. It quotes no input. */
export function shellSyntaxWarning(text: string): string | undefined {
  const value = text.trim();
  const isLiteral = /^'[^']*'$/.test(value);
  const rules = /^"[^"]*"$/.test(value) ? EXPANSIONS : UNQUOTED;
  const found = isLiteral ? undefined : rules.find(([pattern]) => pattern.test(text.trimEnd()));
  if (found !== undefined) return found[1];
  return /^\s+\S/.test(text)
    ? "the spaces around = are ignored here, but not by Docker or a shell. Remove them."
    : undefined;
}
