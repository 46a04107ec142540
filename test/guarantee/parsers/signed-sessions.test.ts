import { createPublicKey, createSecretKey, hash } from "node:crypto";

import { fromValidateResponse } from "#client/transport/session-messages.ts";
import { decodeSignedSession } from "#client/transport/signed-session-codec.ts";
import { DerivedKeys } from "#server/session/signed-session-keys.ts";
import {
  Session,
  SessionState,
  ValidateSessionResponse,
  ValidationOutcome,
} from "@coatcheck/proto";
import {
  hasSignedSessionShape,
  openSignedSession,
  sealSignedSession,
  SIGNED_SESSION_LENGTH_MAX,
} from "@coatcheck/proto/internal/signed-session";
import * as fc from "fast-check";
import { expect, it } from "vitest";

import { fuzz } from "./fuzz.ts";

const PREFIX = "ccs1_";
/** The shape in docs/protocol/signed-sessions.md. */
const SHAPE = /^ccs1_[\w-]{0,4091}$/;
const DIGEST = hash("sha256", "a delegation token", "buffer");
const KEYS = new DerivedKeys(createSecretKey(Buffer.alloc(32, 7)), "deployment");
const OTHER_KEYS = new DerivedKeys(createSecretKey(Buffer.alloc(32, 8)), "deployment");
/** A receiver holds two keys during a rotation. */
const READERS = [OTHER_KEYS, KEYS].map((keys, at) => ({
  name: `key-${at}`,
  publicKey: createPublicKey(keys.privateKey),
  ...keys.recipient("orders"),
}));
const LABELS = READERS.map(({ label }) => Buffer.from(label.toString(16).padStart(8, "0"), "hex"));

const responses = fc
  .tuple(fc.string(), fc.array(fc.tuple(fc.string(), fc.string()), { maxLength: 4 }))
  .map(([subject, attributes]) => {
    const session = Session.create({ sessionId: `03${"a".repeat(22)}`, tenantId: "acme", subject });
    const response = ValidateSessionResponse.create({
      outcome: ValidationOutcome.VALID,
      session: { ...session, state: SessionState.ACTIVE, attributes: new Map(attributes) },
      asOf: { partition: 3, generation: 1n, sequence: 9n },
      delegationValidFor: { seconds: 60n, nanos: 0 },
    });
    return Buffer.from(ValidateSessionResponse.encode(response).finish());
  });

const samples = fc
  .record({
    validation: responses,
    storeTimeMs: fc.integer({ min: 0, max: 2 ** 48 - 1 }),
    audience: fc.shuffledSubarray(["billing", "search", "mail"]),
    slot: fc.nat(3),
  })
  .map(({ audience, slot, ...content }) => {
    const text = seal(content, audience.toSpliced(slot, 0, "orders")) ?? "";
    return { ...content, text };
  });

type Sample = typeof samples extends fc.Arbitrary<infer Value> ? Value : never;

function seal(content: Parameters<typeof sealSignedSession>[0], audience = ["orders"]) {
  const recipients = audience.map((name) => KEYS.recipient(name));
  return sealSignedSession(content, DIGEST, { privateKey: KEYS.privateKey, recipients });
}

function bytesOf(text: string): Buffer {
  return Buffer.from(text.slice(PREFIX.length), "base64url");
}

function decode(text: string, digest = DIGEST) {
  return decodeSignedSession(text, digest.toString("binary"), READERS);
}

/** Returns false if both parsers reject the text. Otherwise, both must return what was signed. */
function check(text: string, { validation, storeTimeMs, text: signed }: Sample): boolean {
  const opened = openSignedSession(text, DIGEST, READERS);
  expect(hasSignedSessionShape(text)).toBe(SHAPE.test(text));
  // The last character of base64url can have unused bits, so several texts have the same bytes.
  expect(typeof opened !== "string").toBe(
    SHAPE.test(text) && bytesOf(text).equals(bytesOf(signed)),
  );
  if (typeof opened === "string") {
    expect(decode(text)).toBe(opened);
    return false;
  }
  expect(opened).toEqual({ storeTimeMs, validation, reader: READERS[1] });
  const response = { ...ValidateSessionResponse.decode(validation), delegationKey: "key-1" };
  const reply = fromValidateResponse(response, { followed: undefined });
  expect(decode(text)).toEqual({ storeTimeMs, reply });
  expect(decode(text, hash("sha256", "another token", "buffer"))).toBe("malformed");
  return true;
}

it("a signed session with edited text is rejected, or has the content that was signed", async () => {
  await fuzz("signed sessions as text", {
    samples: samples.map((sample) => ({ ...sample, valid: sample.text })),
    words: [PREFIX, "ccs2_", "ccd1_", "=", "==", "+", "/", "-", "_", "A", "AAAA", ", "],
    bytesMax: 65_536,
    check: (input, sample) => check(input.toString(), sample),
  });
});

it("a signed session with edited bytes is rejected", async () => {
  await fuzz("signed sessions as bytes", {
    samples: samples.map((sample) => ({ ...sample, valid: bytesOf(sample.text) })),
    // A slot's label, a slot, and signatures whose numbers are out of range.
    words: [...LABELS, Buffer.alloc(36), Buffer.alloc(64), Buffer.alloc(64, 0xff)],
    bytesMax: SIGNED_SESSION_LENGTH_MAX,
    check: (input, sample) => check(PREFIX + input.toString("base64url"), sample),
  });
});

// Edits reach the decoder of the content only with a valid signature, as from a leaked key.
it("a signed session with any content is opened unchanged, and decoded or rejected", async () => {
  await fuzz("the content of signed sessions", {
    samples: responses.map((valid) => ({ valid })),
    words: [...Array.from({ length: 160 }, (_, tag) => Buffer.of(tag)), Buffer.alloc(10, 0xff)],
    bytesMax: SIGNED_SESSION_LENGTH_MAX,
    check(validation) {
      const text = seal({ storeTimeMs: 1, validation });
      if (text === undefined) return false;
      expect(openSignedSession(text, DIGEST, READERS)).toMatchObject({ validation });
      const decoded = decode(text);
      expect(typeof decoded === "string" ? decoded : decoded.storeTimeMs).toBeOneOf([
        "malformed",
        1,
      ]);
      return decoded !== "malformed";
    },
  });
});
