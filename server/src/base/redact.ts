/** Matches a complete or truncated session or recovery token, or a SHA-256 digest in hex. */
const SECRET = /ccr?1_[0-9A-Za-z]+|(?<![0-9a-f])[0-9a-f]{64}(?![0-9a-f])/g;

/** Replaces anything that looks like a token or a token digest with "[redacted]". */
export function redact(text: string): string {
  return text.replace(SECRET, "[redacted]");
}
