import { randomBytes } from "node:crypto";

/** Returns one attribute with a random value of the given length, or none for 0. */
export function attributesOf(bytes: number): Record<string, string> {
  return bytes === 0 ? {} : { data: randomBytes(bytes).toString("base64url").slice(0, bytes) };
}
