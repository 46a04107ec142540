import { inspect } from "node:util";

import { isSessionId, sessionIdOf, Token, tokenDigest } from "#client/base/token.ts";
import { describe, expect, it } from "vitest";

import { TOKEN_VECTORS } from "../../token-vectors.ts";
import { withChecksum } from "../support/fake-token.ts";

describe("a token", () => {
  it.each(TOKEN_VECTORS.tokens)(
    "names the session $session_id of the published vectors",
    (vector) => {
      expect(sessionIdOf(vector.token)).toBe(vector.session_id);
      expect(tokenDigest(vector.token)).toBe(vector.digest);
      expect(isSessionId(vector.session_id)).toBe(true);
    },
  );

  it.each(TOKEN_VECTORS.malformed)("is malformed: $why", ({ token }) => {
    expect(sessionIdOf(token)).toBeUndefined();
  });

  it("is read without a regular expression, which would keep it as its last match (S-20)", () => {
    const [{ token } = { token: "" }] = TOKEN_VECTORS.tokens;
    /before/.exec("before");

    expect(sessionIdOf(token)).toBeDefined();

    // oxlint-disable-next-line typescript/no-deprecated -- nothing else shows what the engine keeps
    expect(RegExp.input).toBe("before");
  });

  it("is malformed with any one character changed (S-03)", () => {
    const [{ token } = { token: "" }] = TOKEN_VECTORS.tokens;
    const changed = Array.from(token, (character, index) => {
      const other = character === "A" ? "B" : "A";
      return token.slice(0, index) + other + token.slice(index + 1);
    });

    expect(changed.filter((text) => sessionIdOf(text) !== undefined)).toEqual([]);
  });

  it.each([
    ["another prefix", "dc1_00"],
    ["a partition that does not exist", "cc1_10"],
    ["a partition in upper case", "cc1_0A"],
    ["a character of another alphabet", "cc1_00-"],
    ["a character beyond ASCII", "cc1_00\u00e9"],
  ])("is malformed with %s, even if its checksum is correct", (_name, start) => {
    expect(sessionIdOf(withChecksum(start.padEnd(71, "0")))).toBeUndefined();
  });

  it("is redacted when printed", () => {
    const secret = TOKEN_VECTORS.tokens[1]?.token ?? "";
    const token = new Token(secret);

    const printed = [String(token), JSON.stringify({ token }), inspect({ token }, { depth: 9 })];

    for (const text of printed) {
      expect(text).not.toContain(secret.slice(4));
      expect(text).toContain("cc1_…[redacted]");
    }
    expect(token.reveal()).toBe(secret);
    expect(Token.charactersOf(token)).toBe(secret);
  });
});
