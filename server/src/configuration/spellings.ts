import { redact } from "../base/redact.js";

/** The length at which a message cuts a value short. */
const SHOWN_CHARS_MAX = 80;

/** Reads `true`, `yes`, `on`, `1` and their opposites in any case. Undefined for anything else. */
export function parseBoolean(text: string): boolean | undefined {
  if (/^(?:true|yes|on|1)$/i.test(text)) return true;
  return /^(?:false|no|off|0)$/i.test(text) ? false : undefined;
}

/** Removes white space, a CR and the quotes that `docker --env-file` keeps around a value. */
export function cleanValue(value: string): string {
  return value.trim().replace(/^(["'])(.*)\1$/, "$2");
}

/** Quotes a refused value for a message: shortened, and without tokens or the login of a URL. */
export function quoteValue(value: string): string {
  const login = value.lastIndexOf("@");
  const shown = login < 0 ? value : `[redacted]${value.slice(login)}`;
  return JSON.stringify(redact(shown)).slice(0, SHOWN_CHARS_MAX);
}
