import { isIP } from "node:net";

import { isSameAddress } from "@coatcheck/proto/internal/ip-address";
import * as fc from "fast-check";
import { describe, expect, it } from "vitest";

import { repetitions } from "../../kit/random/scale.ts";
import { ADDRESS_ROWS } from "../../store/contract/rules/address.ts";

describe("the addresses of a binding", () => {
  it.each(ADDRESS_ROWS)("%s", (_name, { one, other, v4 = 0, v6 = 0 }, expected) => {
    expect(isSameAddress(one, other, { v4, v6 }) ? "same" : "other").toBe(expected);
    expect(isSameAddress(other, one, { v4, v6 }) ? "same" : "other").toBe(expected);
  });

  // Two strings that differ only in their zone match if both are valid addresses.
  it("are parsed as IPv6 exactly if Node's isIP accepts them", async () => {
    const part = fc.constantFrom("", "0", "1", "7", "007", "255", "256", "ffff", "g", "12345");
    const text = fc
      .array(fc.tuple(part, fc.constantFrom(":", "::", ".", "")), { maxLength: 10 })
      .map((parts) => parts.flat().join(""));

    await fc.assert(
      fc.property(text, (input) => {
        const isAddress = isSameAddress(input, `${input}%zone`, { v4: 0, v6: 0 });
        expect(isAddress).toBe(isIP(input) === 6);
      }),
      { numRuns: repetitions(8_000) },
    );
  });
});
