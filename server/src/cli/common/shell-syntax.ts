/*
 * Finds the values in an environment file that a shell would read differently. The reader takes a
 * value literally, apart from the white space and one pair of quotes around it.
 */

type Habit = readonly [pattern: RegExp, warning: string];

const KEEP = "If you mean that, put the whole value in single quotes.";

/** The syntax that a shell also interprets inside double quotes. */
const EXPANSIONS: readonly Habit[] = [
  [/\$[\w{(]|`[^`]*`/, `$ and backticks are not expanded, and stay in the value. ${KEEP}`],
  [
    /\\(?:[\s"'$#]|$)/,
    `a backslash neither escapes nor continues a line, and stays in the value. ${KEEP}`,
  ],
];

const UNQUOTED: readonly Habit[] = [
  [
    /\s#/,
    `the # and the text after it are part of the value. Put a comment on its own line. ${KEEP}`,
  ],
  ...EXPANSIONS,
  [/^\s*~/, `~ is not expanded to a home directory, and stays in the value. ${KEEP}`],
  [/;$/, `the final semicolon is part of the value. ${KEEP}`],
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
export function findShellHabit(text: string): string | undefined {
  const value = text.trim();
  const isLiteral = /^'[^']*'$/.test(value);
  const habits = /^"[^"]*"$/.test(value) ? EXPANSIONS : UNQUOTED;
  const found = isLiteral ? undefined : habits.find(([pattern]) => pattern.test(text.trimEnd()));
  if (found !== undefined) return found[1];
  return /^\s+\S/.test(text)
    ? "the spaces around = are ignored here, but not by Docker or a shell. Remove them."
    : undefined;
}
