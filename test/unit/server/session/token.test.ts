import { createHash, createHmac } from "node:crypto";

import { hashParts, keyDigest, subjectPartition } from "#server/session/partition.ts";
import {
  deriveRecoverySecret,
  deriveSecret,
  encodeSecret,
  formatRecoveryToken,
  formatToken,
  mintSessionId,
  parseSessionId,
  parseToken,
  randomNonce,
  randomSecret,
  tokenDigest,
} from "#server/session/token.ts";
import * as fc from "fast-check";
import { describe, expect, it } from "vitest";

import { TOKEN_VECTORS } from "../../token-vectors.ts";

const ALPHABET = "0123456789ABCDEFGHIJKLMNOPQRSTUVWXYZabcdefghijklmnopqrstuvwxyz";

describe("token", () => {
  it("gets a new nonce of 32 bytes each time, also after a refill", () => {
    const nonces = Array.from({ length: 300 }, randomNonce);

    expect(new Set(nonces.map((nonce) => nonce.length))).toEqual(new Set([32]));
    expect(new Set(nonces.map((nonce) => nonce.toString("hex"))).size).toBe(300);
  });

  it.each(["_", "-", "é"])(
    "is malformed with %s in it, even if its checksum is correct",
    (character) => {
      const token = formatToken(mintSessionId(3), character + randomSecret().slice(1));

      expect(parseToken(token)).toBeUndefined();
    },
  );

  it.each(TOKEN_VECTORS.tokens)("matches the published vector $session_id", (vector) => {
    const secret = encodeSecret(Buffer.from(vector.secret_bytes, "hex"));

    expect(secret).toBe(vector.secret);
    expect(formatToken(vector.session_id, secret)).toBe(vector.token);
    expect(formatRecoveryToken(vector.session_id, secret)).toBe(vector.recovery_token);
    expect(tokenDigest(vector.token)).toBe(vector.digest);
    expect(parseToken(vector.token)).toEqual({
      sessionId: vector.session_id,
      partition: vector.partition,
      secret,
    });
  });

  it.each(TOKEN_VECTORS.malformed)("is malformed: $why", ({ token }) => {
    expect(parseToken(token)).toBeUndefined();
  });

  it("never accepts a recovery token as a token", () => {
    for (const vector of TOKEN_VECTORS.tokens) {
      expect(parseToken(vector.recovery_token), vector.recovery_token).toBeUndefined();
    }
  });

  it("refuses every single-character change (S-03)", () => {
    const token = formatToken(mintSessionId(5), randomSecret());

    for (let at = 0; at < token.length; at += 1) {
      for (const character of ALPHABET) {
        if (character !== token[at]) {
          const changed = token.slice(0, at) + character + token.slice(at + 1);
          expect(parseToken(changed), changed).toBeUndefined();
        }
      }
    }
  });

  it("survives 10,000 random byte strings", async () => {
    for (const bytes of await fc.sample(fc.uint8Array({ maxLength: 120 }), { numRuns: 10_000 })) {
      expect(parseToken(Buffer.from(bytes).toString("latin1"))).toBeUndefined();
    }
  });

  it("carries 32 bytes of entropy in its secret (S-01)", () => {
    expect(BigInt(62) ** BigInt(43)).toBeGreaterThan(BigInt(2) ** BigInt(256));
    expect(new Set(Array.from({ length: 1000 }, randomSecret)).size).toBe(1000);
    expect(randomSecret()).toMatch(/^[0-9A-Za-z]{43}$/);
  });
});

describe("session id", () => {
  it("names its partition", () => {
    for (let partition = 0; partition < 16; partition += 1) {
      expect(parseSessionId(mintSessionId(partition))).toBe(partition);
    }
  });

  it.each([
    "",
    "10" + "0".repeat(22),
    "0A" + "0".repeat(22),
    "0a" + "0".repeat(21),
    "0a" + "-".repeat(22),
  ])("is refused: %s", (text) => {
    expect(parseSessionId(text)).toBeUndefined();
  });
});

describe("derivation", () => {
  it.each(TOKEN_VECTORS.creations)(
    "gives an idempotent retry the same token: $session_id",
    (vector) => {
      const source = {
        key: Buffer.from(vector.retry_secret, "hex"),
        nonce: Buffer.from(vector.nonce, "hex"),
      };

      expect(formatToken(vector.session_id, deriveSecret(source))).toBe(vector.token);
      expect(formatRecoveryToken(vector.session_id, deriveRecoverySecret(source))).toBe(
        vector.recovery_token,
      );
    },
  );

  it.each(TOKEN_VECTORS.successors)("derives the successor of $presented", (vector) => {
    const presented = parseToken(vector.presented);
    const source = { key: presented?.secret ?? "", nonce: Buffer.from(vector.nonce, "hex") };
    const sessionId = presented?.sessionId ?? "";

    expect(formatToken(sessionId, deriveSecret(source))).toBe(vector.token);
    expect(formatRecoveryToken(sessionId, deriveRecoverySecret(source))).toBe(
      vector.recovery_token,
    );
  });

  it.each(TOKEN_VECTORS.successors)("cannot be reproduced from the stored digest", (vector) => {
    const sessionId = parseToken(vector.presented)?.sessionId ?? "";
    const storedDigest = createHash("sha256").update(vector.presented).digest();
    const nonce = Buffer.from(vector.nonce, "hex");
    const fromDump = encodeSecret(createHmac("sha256", storedDigest).update(nonce).digest());
    const fromWholeToken = encodeSecret(
      createHmac("sha256", vector.presented).update(nonce).digest(),
    );

    expect(formatToken(sessionId, fromDump)).toBe(vector.never);
    expect(formatToken(sessionId, fromWholeToken)).toBe(vector.never);
    expect(vector.token).not.toBe(vector.never);
  });
});

describe("partition", () => {
  it.each(TOKEN_VECTORS.partitions)("of ($tenant_id, $subject) is $partition", (vector) => {
    expect(subjectPartition(vector.tenant_id, vector.subject)).toBe(vector.partition);
    expect(keyDigest(vector.tenant_id, vector.subject)).toBe(vector.key_digest);
  });

  it("hashes strings like their UTF-8 bytes, whatever their length", () => {
    for (const unit of ["a", "é", "😀", "\ud83d", "\0"]) {
      for (const count of [0, 1, 31, 32, 42, 43, 63, 64, 127, 128, 256]) {
        const parts = [unit.repeat(count), "\ude00"];

        expect(hashParts(...parts)).toEqual(hashParts(...parts.map((part) => Buffer.from(part))));
      }
    }
  });

  it("never confuses (ab, c) with (a, bc) (INC-05, S-35)", () => {
    expect(keyDigest("ab", "c")).not.toBe(keyDigest("a", "bc"));
    expect(keyDigest("a".repeat(10_000), "b")).not.toBe(keyDigest("a".repeat(10_000), "c"));
  });
});
