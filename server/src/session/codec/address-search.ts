import { parseAddress } from "@coatcheck/proto/internal/ip-address";

/*
 * Matches stored IP addresses against an address or a CIDR range. An IPv4 address is compared in
 * its IPv4-mapped form, so a range of either family can contain it.
 */

/** Describes a valid range, for error messages. */
export const RANGE_FORMAT =
  "an IP address or a CIDR range, such as 203.0.113.0/24 or 2001:db8::/32";

const CIDR = /^([^/]*)(?:\/(\d{1,3})\s*)?$/;
/** Some proxies and frameworks report an address in brackets or with the client's port. */
const WRAPPED = /^\[(.+)\](?::\d+)?$|^([\d.]+):\d+$/;
/** A prefix length, or the start of an address followed by a slash, a wildcard or a dash. */
const RANGE_LIKE = /\/\d+$|^\[?(?:\d+\.[\d.]*|[\da-f]*:[\da-f:.]*)(?:%\w+)?\]?\s*[/*-]/i;

/** The addresses that equal `address` except in the last `hostBits` of their 128 bits. */
interface Range {
  readonly address: bigint;
  readonly hostBits: bigint;
}

/** Parses a CIDR range, or an address as a range of one. Returns undefined for any other string. */
export function parseRange(text: string): Range | undefined {
  const [, host = "", prefix] = CIDR.exec(text) ?? [];
  const address = toNumber(host);
  const width = /:.*:/.test(host) ? 128 : 32;
  const hostBits = BigInt(width - Number(prefix ?? width));
  return address === undefined || hostBits < 0n ? undefined : { address, hostBits };
}

/** True if the string was meant as a range but is not one, so that a search would miss sessions. */
export function isMalformedRange(text: string): boolean {
  return parseRange(text) === undefined && RANGE_LIKE.test(text.trim());
}

/** True if the stored address is in the wanted range, or if the two strings are identical. */
export function matchesAddress(wanted: string, stored: string): boolean {
  const [range, address] = [parseRange(wanted), toNumber(stored)];
  if (range === undefined || address === undefined) return wanted === stored;
  return address >> range.hostBits === range.address >> range.hostBits;
}

function toNumber(text: string): bigint | undefined {
  const [, v6, v4] = WRAPPED.exec(text.trim()) ?? [];
  const groups = parseAddress(v6 ?? v4 ?? text.trim());
  const mappedPrefix = groups?.length === 2 ? 0xffffn : 0n;
  return groups?.reduce((sum, group) => (sum << 16n) + BigInt(group), mappedPrefix);
}
