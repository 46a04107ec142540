import { type Member, targetOf, targetWarning } from "#server/cli/init/layout.ts";
import { describe, expect, it } from "vitest";

const NAMES = "auth-1,auth-2,auth-3";

/** A named host has a wildcard unless all names resolve to this machine. */
function membersAt(addresses: string): Member[] {
  return addresses.split(",").map((address, index) => ({
    number: index + 1,
    address,
    wildcard: /^[a-z][^:]*$/.test(address) && !address.endsWith("localhost") ? "::" : undefined,
    folder: `host-${index + 1}`,
    port: 7443,
    healthPort: 7453,
  }));
}

describe("the callers' target", () => {
  it.each([
    [NAMES, "auth auth-1 other", "auth"],
    [NAMES, "auth-1 auth-2 auth-3 auth", "auth"],
    [NAMES, "localhost auth", "auth"],
    [NAMES, "a.localhost localhost.localdomain ip6-localhost 127.1 auth", "auth"],
    [NAMES, "*.test 10.0.0.1 ::1 auth-1.test auth.test", "auth.test"],
    ["auth-1.test,auth-2.test,auth-3.test", "auth-2 auth", "auth"],
    ["auth.eu.test,auth.us.test,auth.ap.test", "auth other", "auth"],
    ["auth.eu.test,auth.us.test,auth.ap.test", "auth.eu.test auth.test", "auth.test"],
    ["auth-1.int.test,auth-2.int.test,auth-3.int.test", "auth-1.ext.test auth.test", "auth.test"],
    ["auth.eu.test,auth.us.test,other.test", "auth all.test", "all.test"],
    ["10.0.0.1,10.0.0.2,fd00::3", "localhost auth", "auth"],
    ["127.0.0.1,127.0.0.2,::1", "localhost auth", "localhost"],
    ["127.0.0.2,127.0.0.3,localhost", "localhost auth", "localhost"],
    ["a.localhost,b.localhost,c.localhost", "a.localhost all.localhost", "all.localhost"],
  ])("for %s with the names %s is %s, without a warning", (addresses, hosts, name) => {
    const setup = [membersAt(addresses), hosts.split(" ")] as const;

    expect(targetOf(...setup)).toBe(`dns:///${name}:7443`);
    expect(targetWarning(...setup)).toBeUndefined();
  });

  it.each([
    ["auth-1", "auth-1"],
    ["localhost", "localhost"],
    ["localhost *.test auth-2 auth-1", "auth-2"],
  ])("with only the names %s is %s, with a warning", (hosts, name) => {
    const setup = [membersAt(NAMES), hosts.split(" ")] as const;

    expect(targetOf(...setup)).toBe(`dns:///${name}:7443`);
    expect(targetWarning(...setup)).toMatch(new RegExp(`to ${name},.* loss of that host`));
  });

  it.each([
    ["127.0.0.1", "ipv4:127.0.0.1:7443"],
    ["10.0.0.1,10.0.0.2,10.0.0.3", "ipv4:10.0.0.1:7443,10.0.0.2:7443,10.0.0.3:7443"],
    ["fd00::1,fd00::2,fd00::3", "ipv6:[fd00::1]:7443,[fd00::2]:7443,[fd00::3]:7443"],
  ])("lists the addresses %s, whatever the names", (addresses, target) => {
    for (const hosts of [[], ["localhost"], ["localhost", "auth"]]) {
      expect(targetOf(membersAt(addresses), hosts)).toBe(target);
      expect(targetWarning(membersAt(addresses), hosts)).toBeUndefined();
    }
  });
});
