/** A value that needs no quotes in a shell. */
const PLAIN_WORD = /^[A-Za-z0-9_.,:/=@%+-]+$/;

/** Quotes a value, if necessary, so that a POSIX shell reads it as one word. */
export function quoteForShell(value: string): string {
  return PLAIN_WORD.test(value) ? value : `'${value.replaceAll("'", "'\\''")}'`;
}
