/** Matches a complete or truncated token of any kind, or a SHA-256 digest in hex. */
const SECRET = /ccr?1_[0-9A-Za-z]+|ccd1_[\w-]+|(?<![0-9a-f])[0-9a-f]{64}(?![0-9a-f])/g;

/** Replaces anything that looks like a token or a token digest with "[redacted]". */
export function redact(text: string): string {
  return text.replace(SECRET, "[redacted]");
}

/** A value that needs no quotes in a shell. */
const PLAIN_WORD = /^[A-Za-z0-9_.,:/=@%+-]+$/;

/** Quotes a value, if necessary, so that a POSIX shell reads it as one word. */
export function quoteForShell(value: string): string {
  return PLAIN_WORD.test(value) ? value : `'${value.replaceAll("'", "'\\''")}'`;
}

// A terminal executes escape sequences in text that a caller supplied (S-45). Bidirectional marks
// reorder the surrounding characters, which can make a line appear to say something else.
const UNPRINTABLE = /[\p{Cc}\p{Cf}\p{Cs}\p{Zl}\p{Zp}]/gu;

/** Replaces each control or format character, line breaks included, with a dot. */
export function printable(text: string): string {
  return text.replace(UNPRINTABLE, "\u00b7");
}

/** The user name and password of a URL. In a Redis URL, they can contain any character. */
const URL_LOGIN = /(?<=rediss?(?:\+\w{1,8})?:\/\/).{1,4096}@|(?<=:\/\/)[^\s/]{1,4096}@/g;

/** Makes a line that quotes an argument or a setting printable, and redacts tokens and URL logins. */
export function sanitizeLine(line: string): string {
  return printable(redact(line).replace(URL_LOGIN, "[redacted]@"));
}

/**
 * Escapes the control and format characters that `JSON.stringify` leaves. The value is unchanged.
 */
export function printableJson(json: string): string {
  return json.replace(UNPRINTABLE, (found) =>
    found < " " ? found : found.split("").map(escapeCodeUnit).join(""),
  );
}

function escapeCodeUnit(unit: string): string {
  return `\\u${unit.charCodeAt(0).toString(16).padStart(4, "0")}`;
}
