import { isSameAddress } from "@coatcheck/proto/internal/ip-address";

import { type Row, rule } from "./rule.ts";

/**
 * Two address strings and the prefix lengths to compare. Without a prefix, all bits are compared.
 */
interface Pair {
  readonly one: string;
  readonly other: string;
  readonly v4?: number;
  readonly v6?: number;
}

function pair(one: string, other: string, prefixes: Pick<Pair, "v4" | "v6"> = {}): Pair {
  return { one, other, ...prefixes };
}

function comparison(one: string, other: string, expected: "same" | "other"): Row<Pair, string> {
  return [
    `"${one}" ${expected === "same" ? "matches" : "does not match"} "${other}" as an IP address`,
    pair(one, other),
    expected,
  ];
}

/** The cases on which the TypeScript rule and the Lua rule must agree. */
export const ADDRESS_ROWS: readonly Row<Pair, string>[] = [
  comparison("203.0.113.7", "203.0.113.7", "same"),
  comparison("203.0.113.7", "203.0.113.8", "other"),
  comparison("::ffff:203.0.113.7", "203.0.113.7", "same"),
  comparison("::FFFF:203.0.113.7", "::ffff:cb00:7107", "same"),
  comparison("0:0:0:0:0:ffff:203.0.113.7", "203.0.113.7", "same"),
  comparison("::203.0.113.7", "203.0.113.7", "other"),
  comparison("64:ff9b::203.0.113.7", "203.0.113.7", "other"),
  comparison("64:ff9b::203.0.113.7", "64:ff9b::cb00:7107", "same"),
  comparison("2001:DB8::1", "2001:db8:0:0:0:0:0:1", "same"),
  comparison("2001:db8::1", "2001:0db8:0000::0001", "same"),
  comparison("2001:db8::1", "2001:db8::2", "other"),
  comparison("2001:db8::1:0", "2001:db8:0:1::", "other"),
  comparison("::", "0:0:0:0:0:0:0:0", "same"),
  comparison("::", "0.0.0.0", "other"),
  comparison("::1", "127.0.0.1", "other"),
  comparison("1:2:3:4:5:6:7::", "1:2:3:4:5:6:7:0", "same"),
  comparison("fe80::1%eth0", "fe80::1", "same"),
  comparison("fe80::1%eth0", "FE80::1%en1", "same"),
  comparison("fe80::1%eth0", "fe80::2%eth0", "other"),
  // Strings that are not valid addresses.
  comparison("unknown", "unknown", "same"),
  comparison("unknown", "Unknown", "other"),
  comparison("203.0.113.07", "203.0.113.7", "other"),
  comparison("203.0.113.256", "203.0.113.0", "other"),
  comparison("203.0.113.7 ", "203.0.113.7", "other"),
  comparison("203.0.113.7:443", "203.0.113.7", "other"),
  comparison("203.0.113.7%eth0", "203.0.113.7", "other"),
  comparison("[2001:db8::1]", "2001:db8::1", "other"),
  comparison("fe80::1%", "fe80::1", "other"),
  // A string longer than 64 characters is not an address, even if the excess is in its zone.
  comparison(`fe80::1%${"a".repeat(56)}`, "fe80::1", "same"),
  comparison(`fe80::1%${"a".repeat(57)}`, "fe80::1", "other"),
  comparison("1::2::3", "1:0:0:2::3", "other"),
  comparison("1:2:3:4:5:6:7:8::", "1:2:3:4:5:6:7:8", "other"),
  comparison("1:2:3:4:5:6:7", "1:2:3:4:5:6:7:0", "other"),
  comparison(":1:2:3:4:5:6:7", "0:1:2:3:4:5:6:7", "other"),
  comparison("12345::", "2345::", "other"),
  comparison("1:2:3:4:5:6:7:203.0.113.7", "1:2:3:4:5:6:cb00:7107", "other"),
  comparison(":::", "::", "other"),
  comparison("x", "::", "other"),
  comparison("::ffff:203.0.113.7.1", "203.0.113.7", "other"),
  // Prefix lengths for IPv4 and IPv6.
  [
    "IPv4 addresses in the same /24 match",
    pair("203.0.113.7", "203.0.113.250", { v4: 24 }),
    "same",
  ],
  [
    "IPv4 addresses that differ in bit 24 do not match under a /24 prefix",
    pair("203.0.113.7", "203.0.112.7", { v4: 24 }),
    "other",
  ],
  [
    "IPv4 addresses that differ in bit 25 do not match under a /25 prefix",
    pair("203.0.113.7", "203.0.113.135", { v4: 25 }),
    "other",
  ],
  [
    "IPv4 addresses with the same first bit match under a /1 prefix",
    pair("0.0.0.0", "127.255.255.255", { v4: 1 }),
    "same",
  ],
  [
    "IPv4 addresses with different first bits do not match under a /1 prefix",
    pair("0.0.0.0", "128.0.0.0", { v4: 1 }),
    "other",
  ],
  [
    "IPv4 addresses that differ in the last bit do not match under a /32 prefix",
    pair("203.0.113.7", "203.0.113.6", { v4: 32 }),
    "other",
  ],
  [
    "an IPv4-mapped IPv6 address is compared with the IPv4 prefix length",
    pair("::ffff:203.0.113.7", "203.0.113.9", { v4: 24, v6: 128 }),
    "same",
  ],
  [
    "IPv6 addresses in the same /64 match",
    pair("2001:db8:1:2::1", "2001:db8:1:2:ffff::9", { v6: 64 }),
    "same",
  ],
  [
    "IPv6 addresses that differ in bit 64 do not match under a /64 prefix",
    pair("2001:db8:1:2::1", "2001:db8:1:3::1", { v6: 64 }),
    "other",
  ],
  [
    "IPv6 addresses in the same /56 match",
    pair("2001:db8:1:200::1", "2001:db8:1:2ff::1", { v6: 56 }),
    "same",
  ],
  [
    "IPv6 addresses that differ in bit 56 do not match under a /56 prefix",
    pair("2001:db8:1:200::1", "2001:db8:1:300::1", { v6: 56 }),
    "other",
  ],
  [
    "IPv6 addresses that differ in the last bit do not match under a /128 prefix",
    pair("2001:db8::1", "2001:db8::0", { v6: 128 }),
    "other",
  ],
  [
    "the IPv6 prefix length does not apply to IPv4 addresses",
    pair("203.0.113.7", "203.0.113.8", { v6: 1 }),
    "other",
  ],
  [
    "an IPv4 and an IPv6 address do not match, even under /1 prefixes",
    pair("::1", "0.0.0.1", { v4: 1, v6: 1 }),
    "other",
  ],
  [
    "different non-address strings do not match, even under /1 prefixes",
    pair("x", "y", { v4: 1, v6: 1 }),
    "other",
  ],
];

/** Compares a request's IP address with the session's. */
export const ADDRESS = rule({
  title: "IP address comparison",
  fileName: "address",
  rows: ADDRESS_ROWS,
  typescript: ({ one, other, v4 = 0, v6 = 0 }) =>
    isSameAddress(one, other, { v4, v6 }) ? "same" : "other",
  lua: `
  local prefixes = { v4 = given.v4 or 0, v6 = given.v6 or 0 }
  return is_same_address(given.one, given.other, prefixes) and 'same' or 'other'`,
});
