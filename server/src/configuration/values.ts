import { redact } from "../base/sanitize.ts";

/** The maximum number of characters of a value that an error message quotes. */
const SHOWN_CHARS_MAX = 80;

/**
 * Parses `true`, `yes`, `on`, `1` and their opposites, ignoring case. Returns undefined for any
 * other string.
 */
export function parseBoolean(text: string): boolean | undefined {
  if (/^(?:true|yes|on|1)$/i.test(text)) return true;
  return /^(?:false|no|off|0)$/i.test(text) ? false : undefined;
}

/** True for `off`, and for `false` and `no`, into which YAML tools turn it. `0` may be a value. */
export function isOff(text: string): boolean {
  return /^(?:off|false|no)$/i.test(text);
}

/** Removes white space, a CR and the quotes that `docker --env-file` keeps around a value. */
export function cleanValue(value: string): string {
  return value.trim().replace(/^(["'])(.*)\1$/, "$2");
}

/**
 * Quotes an invalid value for an error message, truncated and with tokens and URL credentials
 * redacted.
 */
export function quoteValue(value: string): string {
  const login = value.lastIndexOf("@");
  const shown = login < 0 ? value : `[redacted]${value.slice(login)}`;
  return JSON.stringify(redact(shown)).slice(0, SHOWN_CHARS_MAX);
}

// The characters that rpc/validation/field-rules.ts rejects, plus lone surrogates, which cannot occur in
// a request.
const UNPRINTABLE = /[\u0000-\u001f\u007f-\u009f\ufffd\p{Cs}]/u;

export const TENANT_ID_BOUND = "1 to 128 bytes of UTF-8 without control characters";

/** Applies the same rules as to a tenant id in a request. */
export function isTenantId(id: string): boolean {
  return id !== "" && Buffer.byteLength(id) <= 128 && !UNPRINTABLE.test(id);
}
