/*
 * Compares IP addresses regardless of their notation. One address can be written in many ways. For
 * example, a dual-stack socket reports `203.0.113.7` as `::ffff:203.0.113.7`. A binding that
 * compared strings would log users out.
 *
 * Addresses are stored as the login service sent them, and both sides are parsed at each
 * comparison, so sessions from older releases are treated the same way.
 *
 * The SDK and the memory store use this code, and Redis uses `server/lua/lib/address.lua`. Both must
 * agree on every string, which rules out ipaddr.js: it accepts octal numbers, and treats
 * `::203.0.113.7` as an IPv4 address.
 */

/** The number of leading bits to compare for each address family. 0 compares the whole address. */
export interface AddressPrefixes {
  /** The IPv4 prefix length, from 0 to 32. */
  readonly v4: number;
  /** The IPv6 prefix length, from 0 to 128. */
  readonly v6: number;
}

/** The prefix lengths that compare whole addresses. */
export const WHOLE_ADDRESS: AddressPrefixes = { v4: 0, v6: 0 };

/**
 * The longest string that is parsed as an address. Values from HTTP headers can have any length.
 */
const ADDRESS_CHARS_MAX = 64;

const IPV4 = /^(\d{1,3})\.(\d{1,3})\.(\d{1,3})\.(\d{1,3})$/;
const DOTTED_TAIL = /^(.*:)([\d.]+)$/s;
const ZONED = /^([^%]*)%[\w.~-]+$/;
const GROUP = /^[\da-fA-F]{1,4}$/;

/**
 * True if two addresses have the same network prefix, using the prefix length of their family. A
 * string that is not an IP address matches only an identical string.
 */
export function isSameAddress(one: string, other: string, prefixes: AddressPrefixes): boolean {
  if (one === other) {
    return true;
  }
  const [a, b] = [parseAddress(one), parseAddress(other)];
  if (a === undefined || b?.length !== a.length) {
    return false;
  }
  const bits = a.length === 2 ? prefixes.v4 : prefixes.v6;
  const compared = bits === 0 ? 16 * a.length : bits;
  return a.every((group, position) => {
    const unit = 2 ** Math.max(0, 16 - Math.max(0, compared - 16 * position));
    return Math.floor(group / unit) === Math.floor((b[position] ?? 0) / unit);
  });
}

/**
 * Parses an address into 16-bit groups: two for IPv4 (including IPv4-mapped IPv6) and eight for
 * IPv6. Returns undefined if the string is not an address. A zone suffix such as `%eth0` is
 * ignored, because it only names a local interface.
 */
export function parseAddress(text: string): readonly number[] | undefined {
  if (text.length > ADDRESS_CHARS_MAX) {
    return undefined;
  }
  const v4 = parseIpv4(text);
  if (v4 !== undefined) {
    return v4;
  }
  const groups = parseIpv6(ZONED.exec(text)?.[1] ?? text);
  const isMapped =
    groups?.slice(0, 5).every((group) => group === 0) === true && groups[5] === 0xffff;
  return isMapped ? groups.slice(6) : groups;
}

function parseIpv4(text: string): readonly number[] | undefined {
  const parts = IPV4.exec(text)?.slice(1);
  // Reject leading zeros, because some parsers read 010 as octal and others as decimal.
  if (parts === undefined || parts.some((part) => Number(part) > 255 || /^0\d/.test(part))) {
    return undefined;
  }
  const [a = 0, b = 0, c = 0, d = 0] = parts.map(Number);
  return [a * 256 + b, c * 256 + d];
}

function parseIpv6(text: string): readonly number[] | undefined {
  const [, front = "", dotted = ""] = DOTTED_TAIL.exec(text) ?? [];
  const v4 = parseIpv4(dotted);
  const plain = v4 === undefined ? text : front + v4.map((group) => group.toString(16)).join(":");
  const gap = plain.indexOf("::");
  if (gap < 0) {
    const groups = parseGroups(plain);
    return groups?.length === 8 ? groups : undefined;
  }
  const [before, after] = [parseGroups(plain.slice(0, gap)), parseGroups(plain.slice(gap + 2))];
  if (before === undefined || after === undefined || before.length + after.length > 7) {
    return undefined;
  }
  const zeros = new Array<number>(8 - before.length - after.length).fill(0);
  return [...before, ...zeros, ...after];
}

function parseGroups(text: string): readonly number[] | undefined {
  const parts = text === "" ? [] : text.split(":");
  return parts.every((part) => GROUP.test(part))
    ? parts.map((part) => Number.parseInt(part, 16))
    : undefined;
}
