const encoder = new TextEncoder();

/** Truncates a string to at most `bytesMax` UTF-8 bytes without splitting a character. */
function truncate(text: string, bytesMax: number): string {
  // A UTF-16 code unit takes at most 3 bytes, so most strings fit without being measured.
  if (text.length * 3 <= bytesMax) return text;
  if (text.length <= bytesMax && Buffer.byteLength(text) <= bytesMax) return text;
  // A code unit takes at least one byte, so nothing beyond the first `bytesMax` units can fit.
  const head = text.slice(0, bytesMax);
  return head.slice(0, encoder.encodeInto(head, new Uint8Array(bytesMax)).read);
}

/*
 * Size limits for the device data that a browser reports. A user agent can have any length and must
 * not fail a login, so only its beginning is stored and compared. A device id is never truncated,
 * because two different ids could share a prefix. An overlong IP address, such as a proxy chain, is
 * dropped for the same reason.
 */

const NAME_BYTES_MAX = 256;
const USER_AGENT_BYTES_MAX = 512;
const ADDRESS_BYTES_MAX = 64;

/** Truncates a device name to the length that a session stores. */
export function storableDeviceName(name: string): string {
  return truncate(name, NAME_BYTES_MAX);
}

/** Truncates a user agent to the length that a session stores and compares. */
export function storableUserAgent(userAgent: string): string {
  return truncate(userAgent, USER_AGENT_BYTES_MAX);
}

/** Returns an IP address unchanged, or an empty string if it is too long to store. */
export function storableAddress(address: string): string {
  const isStorable =
    address.length <= ADDRESS_BYTES_MAX && Buffer.byteLength(address) <= ADDRESS_BYTES_MAX;
  return isStorable ? address : "";
}
