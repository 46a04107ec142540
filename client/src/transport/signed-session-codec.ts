import { createPublicKey, createSecretKey } from "node:crypto";

import * as wire from "@coatcheck/proto";
import {
  openSignedSession,
  type Reader,
  recipientOf,
} from "@coatcheck/proto/internal/signed-session";

import type { SignedSessionKey } from "../base/event.ts";
import type { ValidationReply } from "../base/session.ts";
import { fromValidateResponse } from "./session-messages.ts";

export interface NamedReader extends Reader {
  /** The delegation key's name in Sync responses. */
  readonly name: string;
}

/** Imports the keys of a Sync response. It skips a key that this runtime cannot use. */
export function importReaders(keys: readonly SignedSessionKey[]): readonly NamedReader[] {
  return keys.flatMap(({ name, publicKey, decryptionKey }) => {
    try {
      const key = Buffer.from(publicKey, "base64");
      return {
        name,
        publicKey: createPublicKey({ key, format: "der", type: "spki" }),
        ...recipientOf(createSecretKey(Buffer.from(decryptionKey.reveal(), "base64"))),
      };
    } catch {
      return [];
    }
  });
}

/** Opens and decodes an untrusted signed session. `digest` is in the cache's binary form. */
export function decodeSignedSession(
  text: string,
  digest: string,
  readers: readonly NamedReader[],
): { readonly reply: ValidationReply; readonly storeTimeMs: number } | "malformed" | "no-key" {
  try {
    const opened = openSignedSession(text, Buffer.from(digest, "binary"), readers);
    if (typeof opened === "string") return opened;
    const response = wire.ValidateSessionResponse.decode(opened.validation);
    response.delegationKey = opened.reader.name;
    const reply = fromValidateResponse(response, { followed: undefined });
    return { reply, storeTimeMs: opened.storeTimeMs };
  } catch {
    return "malformed";
  }
}
