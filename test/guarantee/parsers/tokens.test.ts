import { createSecretKey } from "node:crypto";

import {
  sessionIdOf,
  sessionIdOfDelegation,
  sessionIdOfRecoveryToken,
} from "#client/base/token.ts";
import { hasValidMac, parseDelegation, signDelegation } from "#server/session/delegation-token.ts";
import {
  checksum,
  formatRecoveryToken,
  formatToken,
  parseRecoveryToken,
  parseToken,
} from "#server/session/token.ts";
import * as fc from "fast-check";
import { expect, it } from "vitest";

import { fuzz } from "./fuzz.ts";

/** The format of docs/protocol/tokens.md. */
const TOKEN =
  /^(?<prefix>ccr?1_)(?<id>0[\da-f][\dA-Za-z]{22})(?<secret>[\dA-Za-z]{43})[\dA-Za-z]{6}$/;
const WORDS = ["cc1_", "ccr1_", "ccd1_", "_", "-", "=", "0f", "10", "0A", "z"];
const KEY = createSecretKey(Buffer.alloc(32, 7));

function base62(length: number): fc.Arbitrary<string> {
  return fc
    .uint8Array({ minLength: length, maxLength: length })
    .map((bytes) =>
      Buffer.from(bytes).toString("base64url").replaceAll(/[-_]/g, "0").slice(0, length),
    );
}

const sessionIds = fc.tuple(fc.nat(15), base62(22)).map(([at, id]) => `0${at.toString(16)}${id}`);

/** Returns the input, and the input with a correct checksum, which reaches the later checks. */
function variantsOf(input: Buffer): [string, string] {
  const text = input.toString();
  return [text, text.slice(0, -6) + checksum(text.slice(0, -6))];
}

it("the authority and the SDK accept exactly the session tokens of the format", async () => {
  await fuzz("session tokens", {
    samples: fc
      .tuple(fc.constantFrom(formatToken, formatRecoveryToken), sessionIds, base62(43))
      .map(([format, sessionId, secret]) => ({ valid: format(sessionId, secret) })),
    words: WORDS,
    bytesMax: 65_536,
    check(input) {
      const [edited, repaired] = variantsOf(input);
      for (const text of [edited, repaired]) {
        const match = text === repaired ? TOKEN.exec(text) : null;
        const { prefix, id = "", secret } = match?.groups ?? {};
        const parts = { sessionId: id, partition: Number.parseInt(id.slice(0, 2), 16), secret };

        expect(parseToken(text)).toEqual(prefix === "cc1_" ? parts : undefined);
        expect(parseRecoveryToken(text)).toEqual(prefix === "ccr1_" ? parts : undefined);
        expect(sessionIdOf(text)).toBe(parseToken(text)?.sessionId);
        // The SDK leaves the rest of a recovery token to the authority.
        expect(sessionIdOfRecoveryToken(text) === id || prefix !== "ccr1_").toBe(true);
      }
      return (parseToken(edited) ?? parseRecoveryToken(edited)) !== undefined;
    },
  });
});

it("only the signed delegation token has a valid MAC, and it returns its claims", async () => {
  const number = fc.maxSafeNat();
  const audience = fc.array(base62(8), { minLength: 1, maxLength: 16 });
  const samples = fc
    .tuple(sessionIds, number, number, number, audience)
    .map(([sessionId, generation, sequence, expiresAtMs, names]) => {
      const partition = Number.parseInt(sessionId.slice(0, 2), 16);
      const tokenFamily = { partition, generation, sequence };
      const claims = { sessionId, tokenFamily, expiresAtMs, audience: names };
      return { claims, valid: signDelegation(claims, KEY, "acme") };
    });

  await fuzz("delegation tokens", {
    samples,
    words: WORDS,
    bytesMax: 65_536,
    check(input, { claims, valid }) {
      for (const text of variantsOf(input)) {
        const [token, sessionId] = [parseDelegation(text), sessionIdOfDelegation(text)];
        expect(token !== undefined && hasValidMac(token, KEY, "acme")).toBe(text === valid);
        if (token !== undefined) expect(sessionId).toBe(token.sessionId);
        if (text === valid) expect(token).toMatchObject(claims);
      }
      return parseDelegation(input.toString()) !== undefined;
    },
  });
});
