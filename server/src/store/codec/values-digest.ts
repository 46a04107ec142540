import { createHmac, type KeyObject } from "node:crypto";

import { Session } from "@coatcheck/proto";

import { keyDigest } from "../../session/partition.ts";
import { encodeSessionData } from "./session-codec.ts";

/**
 * Hashes the values, or the absence, of the attributes with these key digests (P-141). The encryption
 * key keeps a reader of Redis from guessing them. The store adds a salt that no journal has.
 */
export function valuesDigest(data: Buffer, keys: readonly string[], key?: KeyObject): string {
  return attributesDigest(Session.decode(data), keys, key);
}

/**
 * Returns the digest under which a subject update marks one attribute (P-172). `attributes` lacks the
 * key if the update removes it.
 */
export function markedValue(
  { subject, attributes }: Pick<Session, "subject" | "attributes">,
  attributeKey: string,
  key: KeyObject | undefined,
): string {
  // The subject takes the session id's place, so that equal values of two users look different.
  return attributesDigest({ sessionId: subject, subject, attributes }, [attributeKey], key).slice(
    0,
    16,
  );
}

function attributesDigest(
  session: Pick<Session, "sessionId" | "subject" | "attributes">,
  keys: readonly string[],
  key: KeyObject | undefined,
): string {
  const values = new Map<string, string>();
  for (const [name, text] of session.attributes) values.set(keyDigest(session.subject, name), text);
  const input = JSON.stringify(["values", session.sessionId, keys.map((each) => values.get(each))]);
  const hmac = createHmac("sha256", key ?? "");
  return hmac.update(input).digest("base64url");
}

/** Encodes the one field that a replay appends to a session's stored data. */
export function encodeUpdateVersion(version: number): Buffer {
  return encodeSessionData({ ...Session.create(), subjectUpdateVersion: BigInt(version) });
}
