import { createSecretKey } from "node:crypto";

import { decryptSessionData, encryptSessionData } from "#server/store/codec/encrypted-data.ts";
import { encodeSessionData } from "#server/store/codec/session-codec.ts";
import { Session } from "@coatcheck/proto";
import { describe, expect, it } from "vitest";

const key = createSecretKey(Buffer.alloc(32, 7));
const keyring = { keys: new Map([["a", key]]), writeKey: { id: "a", key } };
const bare = Session.create({ sessionId: "one", tenantId: "acme" });
const plain = {
  sessionId: "one",
  data: encodeSessionData({ ...bare, attributes: new Map([["cart", "7"]]) }),
};
const sealed = { sessionId: "one", data: encryptSessionData(keyring, plain) };

describe("encrypted session data, S-58", () => {
  it("decodes without the key as a session without attributes, and differs on every encryption", () => {
    expect(Session.decode(sealed.data)).toEqual(bare);
    expect(encryptSessionData(keyring, plain)).not.toEqual(sealed.data);
  });

  it("can be decrypted only with its own tenant and session id", () => {
    expect(decryptSessionData(keyring, sealed)).toEqual(plain.data);
    expect(decryptSessionData(keyring, sealed, "globex")).toBeUndefined();
    expect(decryptSessionData(keyring, { ...sealed, sessionId: "two" })).toBeUndefined();
  });

  it("cannot be decrypted if any byte of the encrypted part was changed", () => {
    for (let at = 2; at < sealed.data.length - encodeSessionData(bare).length; at += 1) {
      const data = Buffer.from(sealed.data);
      data.writeUInt8(data.readUInt8(at) ^ 1, at);

      expect(decryptSessionData(keyring, { ...sealed, data }, "acme")).toBeUndefined();
    }
  });

  it("can be decrypted at sizes around 16 KiB, where its length needs a third byte", () => {
    for (let size = 16_320; size < 16_400; size += 1) {
      const data = encodeSessionData({
        ...bare,
        attributes: new Map([["cart", "7".repeat(size)]]),
      });
      const large = { ...plain, data: encryptSessionData(keyring, { ...plain, data }) };

      expect(decryptSessionData(keyring, large)?.equals(data)).toBe(true);
      expect(Session.decode(large.data)).toEqual(bare);
    }
  });

  it("cannot be decrypted as ordinary attributes if it holds private ones", () => {
    const data = encryptSessionData(keyring, { ...plain, isPrivate: true });

    expect(decryptSessionData(keyring, { ...plain, data, isPrivate: true })).toEqual(plain.data);
    expect(decryptSessionData(keyring, { ...plain, data })).toBeUndefined();
  });

  it("can still be decrypted from a sample that the first version of the format wrote", () => {
    const data = Buffer.from(
      "wj6qAAFhAQEBAQEBAQEBAQEBJd2ghoG/nFKHzHHrpL+S0NiYTCQrAIdH1rCwKgoDb25lEgRhY21l",
      "base64",
    );

    expect(decryptSessionData(keyring, { ...sealed, data })).toEqual(plain.data);
  });
});
