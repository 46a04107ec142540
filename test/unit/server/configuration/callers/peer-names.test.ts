import { parsePeerNames } from "#server/configuration/callers/peer-names.ts";
import { describe, expect, it } from "vitest";

describe("parsePeerNames", () => {
  it("reads URIs and host names and ignores other entries", () => {
    expect(
      parsePeerNames(
        "URI:spiffe://example.org/login, DNS:Login.Example, IP Address:127.0.0.1, " +
          "IP Address:0:0:0:0:0:0:0:1, email:a@b.example, othername:<unsupported>",
      ),
    ).toEqual({ uris: ["spiffe://example.org/login"], dnsNames: ["login.example"] });
  });

  it.each([undefined, "", "garbage", "DNS:a.example, garbage", "DNS:a.example,URI:spiffe://x/y"])(
    "returns no names for %j",
    (text) => {
      expect(parsePeerNames(text)).toEqual({ uris: [], dnsNames: [] });
    },
  );

  it.each([
    'DNS:"a.example\\", URI:spiffe://example.org/admin"',
    'URI:"spiffe://x/\\u0000", DNS:"b.example\\\\"',
    'DNS:"\\u212aube.example"',
  ])("skips the whole of a quoted name: %j", (text) => {
    expect(parsePeerNames(`${text}, DNS:own.example`)).toEqual({
      uris: [],
      dnsNames: ["own.example"],
    });
  });

  it("returns wildcards and repeated names literally", () => {
    expect(parsePeerNames("DNS:*.example, DNS:a.example, DNS:A.example")).toEqual({
      uris: [],
      dnsNames: ["*.example", "a.example", "a.example"],
    });
  });

  it("does not split a quoted name into two (CVE-2021-44532)", () => {
    const names = parsePeerNames('DNS:"evil.example, URI:spiffe://example.org/admin"');

    expect(names).toEqual({ uris: [], dnsNames: [] });
  });
});
