import { createHmac } from "node:crypto";

import { unsignedId } from "#client/web/imported-cookie.ts";
import { readCookie } from "#client/web/session-cookies.ts";
import { TokenStripper } from "#server/edge/strip-token.ts";
import { formatToken } from "#server/session/token.ts";
import type { Session } from "@coatcheck/client";
import { SessionCookies } from "@coatcheck/client/cookies";
import { parseCookie } from "cookie";
import * as fc from "fast-check";
import { expect, it } from "vitest";

import { fuzz } from "./fuzz.ts";

const SESSION_ID = `03${"a".repeat(22)}`;
const TOKEN = formatToken(SESSION_ID, "b".repeat(43));
const OLD_ID = "old-id";
const SECRET = "keyboard cat";
const SIGNED = `s:${OLD_ID}.${createHmac("sha256", SECRET).update(OLD_ID).digest("base64").replace("=", "")}`;

/** Names with every character that the option `cookie.name` allows. */
const NAMES = ["session", ..."!#$%&'*+-.:^_`|~".split("").flatMap((it) => [`a${it}b`, `${it}a`])];

const sites = NAMES.flatMap((name) => [`__Host-${name}`, name]).map((name) => {
  const cookie = { name, exactName: true };
  const cookies = new SessionCookies(cookie);
  const imported = { name: `${name}.sid`, idOf: () => undefined };
  const session = { sessionId: SESSION_ID, version: 7 } as Session;
  const pairs = [
    "theme=dark",
    `${name}=${TOKEN}`,
    `${cookies.nameOf("recovery")}=ccr1_${TOKEN}`,
    cookies.setVersion(session).split(";", 1).join(""),
    `${imported.name}=${encodeURIComponent(SIGNED)}`,
    `x${name}=other`,
  ];
  return { cookies, imported, pairs, stripper: new TokenStripper({ cookie, imported }) };
});

const samples = fc.tuple(fc.constantFrom(...sites), fc.nat(5)).map(([site, first]) => ({
  ...site,
  valid: [...site.pairs.slice(first), ...site.pairs.slice(0, first)].join("; "),
}));

it("cookies are read as the library `cookie` reads them, and the edge strips their tokens", async () => {
  await fuzz("cookies", {
    samples,
    words: [";", "; ", "=", ",", ", ", "%41", "%zz", "session=", "__Host-session=", "s:", "."],
    bytesMax: 65_536,
    check(input, { cookies, imported, stripper, valid }) {
      // Node decodes a header as Latin-1.
      const header = input.toString("latin1");
      const parsed = parseCookie(header);
      const names = [cookies.nameOf("session"), cookies.nameOf("recovery"), imported.name];
      const { cookie: stripped } = stripper.strip({ cookie: header, authorization: "" });
      const version = cookies.readVersion(header, TOKEN);
      const oldId = unsignedId(readCookie(header, imported.name) ?? "", [SECRET]);

      expect(names.map((name) => readCookie(header, name) ?? "")).toEqual(
        names.map((name) => parsed[name] ?? ""),
      );
      expect(names.filter((name) => name in parseCookie(stripped))).toEqual([]);
      expect([undefined, OLD_ID]).toContain(oldId);
      expect(Number.isSafeInteger(version ?? 0)).toBe(true);
      if (header === valid) {
        expect([version, oldId]).toEqual([7, OLD_ID]);
        expect(stripped.split("; ")).toHaveLength(3);
      }
      return cookies.read(header) === TOKEN;
    },
  });
});
