import { createSecretKey, generateKeyPairSync, hash, subtle } from "node:crypto";

import { DerivedKeys } from "#server/session/signed-session-keys.ts";
import {
  openSignedSession,
  recipientOf,
  sealSignedSession,
  signedSessionLengthMax,
} from "@coatcheck/proto/internal/signed-session";
import { describe, expect, it } from "vitest";

const { privateKey, publicKey } = generateKeyPairSync("ec", { namedCurve: "P-256" });
const [ORDERS, BILLING] = [1, 2].map((fill) =>
  recipientOf(createSecretKey(Buffer.alloc(32, fill))),
);
const DIGEST = hash("sha256", "a token", "buffer");
const CONTENT = { storeTimeMs: 1_800_000_000_000, validation: Buffer.from("a session") };
const READER = { ...BILLING, publicKey };

function seal(key = privateKey) {
  const keys = { privateKey: key, recipients: [ORDERS, BILLING] };
  return sealSignedSession(CONTENT, DIGEST, keys) ?? "";
}

describe("the envelope of a signed session", () => {
  it("opens for a recipient, and differs each time", () => {
    const [one, other] = [seal(), seal()];

    expect(openSignedSession(one, DIGEST, [READER])).toEqual({ ...CONTENT, reader: READER });
    // The salt, the first wrapped key and the content.
    for (const start of [5, 35, 125])
      expect(one.slice(start, start + 12)).not.toBe(other.slice(start, start + 12));
  });

  it("cannot be made with a recipient's key, or moved to another token", () => {
    const forged = seal(generateKeyPairSync("ec", { namedCurve: "P-256" }).privateKey);

    expect(openSignedSession(forged, DIGEST, [READER])).toBe("malformed");
    expect(openSignedSession(seal(), Buffer.alloc(32), [READER])).toBe("malformed");
  });

  it.each([
    [130, 4_096],
    [512, 4_096],
    [1_600, 3_008],
  ])("has, beside a token of %i characters, at most %i", (tokenLength, length) => {
    const lengthMax = signedSessionLengthMax(tokenLength);
    const options = { privateKey, recipients: [ORDERS], lengthMax };
    const fitting = Math.floor(((length - 5) * 3) / 4) - 139;

    const [longest, tooLong] = [fitting, fitting + 1].map((bytes) =>
      sealSignedSession({ ...CONTENT, validation: Buffer.alloc(bytes) }, DIGEST, options),
    );

    expect([longest?.length, tooLong]).toEqual([length, undefined]);
  });

  it("opens with Web Crypto, as the protocol describes it", async () => {
    const bytes = Buffer.from(seal().slice(5), "base64url");
    const [body, signature] = [bytes.subarray(0, -64), bytes.subarray(-64)];
    const hmac = { name: "HMAC", hash: "SHA-256" };
    const secret = await subtle.importKey("raw", BILLING.secret.export(), hmac, false, ["sign"]);
    async function decrypt(key: ArrayBuffer, sealed: Buffer) {
      const imported = await subtle.importKey("raw", key, "AES-GCM", false, ["decrypt"]);
      return await subtle.decrypt({ name: "AES-GCM", iv: new Uint8Array(12) }, imported, sealed);
    }

    const slot = body.subarray(17 + 36, 17 + 72);
    const label = (await subtle.sign(hmac, secret, Buffer.from("label"))).slice(0, 4);
    const wrappingKey = (await subtle.sign(hmac, secret, body.subarray(0, 16))).slice(0, 16);
    const contentKey = await decrypt(wrappingKey, slot.subarray(4));
    const content = Buffer.from(await decrypt(contentKey, body.subarray(17 + 72)));
    const spki = publicKey.export({ format: "der", type: "spki" });
    const ecdsa = { name: "ECDSA", namedCurve: "P-256", hash: "SHA-256" };
    const verifier = await subtle.importKey("spki", spki, ecdsa, false, ["verify"]);
    const signed = Buffer.concat([Buffer.from("ccs1_"), DIGEST, body]);

    expect([body[16], slot.subarray(0, 4)]).toEqual([2, Buffer.from(label)]);
    expect(content.readUIntBE(0, 6)).toBe(CONTENT.storeTimeMs);
    expect(content.subarray(6)).toEqual(CONTENT.validation);
    expect(await subtle.verify(ecdsa, verifier, signature, signed)).toBe(true);
  });
});

describe("the derived keys (P-161)", () => {
  function keysOf(fill: number, deploymentId: string, caller = "orders") {
    const keys = new DerivedKeys(createSecretKey(Buffer.alloc(32, fill)), deploymentId);
    return [keys.publicKey.toString("hex"), keys.recipient(caller).secret.export().toString("hex")];
  }

  it("are the same at every instance, and in every release", () => {
    expect(keysOf(1, "d")).toMatchInlineSnapshot(`
      [
        "3059301306072a8648ce3d020106082a8648ce3d0301070342000467e083aac46912d5014585002acb163313d725741d417d12d0dc696add305a865e545ae1b4f5dc322d51c813d94e43b3847532e7b92c854893479e283317e11a",
        "5902892d24350fa14b911a7cee431b2c8ad75bd0908817b6f9fc774245f6b537",
      ]
    `);
  });

  it("depend on the delegation key, the deployment and the caller", () => {
    const [signing, decryption] = keysOf(1, "d");

    expect(new Set([signing, decryption, ...keysOf(2, "d"), ...keysOf(1, "e")]).size).toBe(6);
    expect(keysOf(1, "d", "billing")).toEqual([signing, expect.not.stringMatching(decryption)]);
  });
});
