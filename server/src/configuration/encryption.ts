import { createSecretKey, type KeyObject } from "node:crypto";
import { dirname, resolve } from "node:path";

import { z } from "zod";

import { UnreadableFileError } from "../base/files.ts";
import { readSecretFile } from "../base/text.ts";
import { type Keyring, NO_KEYS } from "../session/cipher.ts";
import type { DelegationLifetimes } from "../session/delegation-token.ts";
import { duration, name } from "./fields.ts";

/** The maximum number of keys. It allows a monthly rotation over the longest session lifetime. */
const ENCRYPTION_KEYS_MAX = 16;
/** A key is one short line, so a larger file must have been named by mistake. */
const KEY_FILE_BYTES_MAX = 1024;
const KEY_IN_BASE64 = /^[A-Za-z0-9+/]{43}=$/;

/** The `encryption` section. It names files, so that the configuration holds no secret. */
export const encryptionSchema = z.strictObject({
  keys: z.array(z.strictObject({ id: name(), file: z.string() })).max(ENCRYPTION_KEYS_MAX),
  write_key: name().optional(),
});

/** The default of `max_lifetime` and `header_lifetime`. */
const DELEGATION_LIFETIME_MS = 3_600_000;
const delegationLifetime = duration({ min: 1_000, max: 30 * 86_400_000 }).optional();

/** The `delegation` section, whose keys sign delegation tokens. */
export const delegationSchema = encryptionSchema
  .extend({
    keys: encryptionSchema.shape.keys.default([]),
    max_lifetime: delegationLifetime,
    header_lifetime: delegationLifetime,
    signed_sessions: z.boolean().optional(),
  })
  .refine((set) => (set.header_lifetime ?? 0) <= (set.max_lifetime ?? DELEGATION_LIFETIME_MS), {
    path: ["header_lifetime"],
    error: "at most delegation.max_lifetime, which is 1h by default",
  });

export function delegationLifetimes(set?: z.output<typeof delegationSchema>): DelegationLifetimes {
  const lifetimeMaxMs = set?.max_lifetime ?? DELEGATION_LIFETIME_MS;
  const headerLifetimeMs = set?.header_lifetime ?? Math.min(DELEGATION_LIFETIME_MS, lifetimeMaxMs);
  return { lifetimeMaxMs, headerLifetimeMs };
}

type KeySection = z.output<typeof encryptionSchema>;

/** Returns the paths of all key files that the configuration file at `path` names. */
export function keyFilesOf(
  sections: Readonly<Partial<Record<"encryption" | "delegation", KeySection | undefined>>>,
  path: string,
): string[] {
  const { encryption, delegation } = sections;
  const keys = [...(encryption?.keys ?? []), ...resolveKeys(delegation?.keys ?? [], path)];
  return keys.map(({ file }) => file);
}

/** Resolves the files of delegation keys against the directory of the configuration file. */
function resolveKeys(keys: KeySection["keys"], path: string): KeySection["keys"] {
  return keys.map(({ id, file }) => ({ id, file: resolve(dirname(path), file) }));
}

/**
 * Reads the keys of a section. Throws a `RangeError` that names the invalid entry. The error omits
 * the file's content and also its path, because the key itself may have been entered as the path.
 */
export function readKeyring(
  section: KeySection | undefined,
  previous: Keyring = NO_KEYS,
  sectionName = "encryption",
): Keyring {
  const keys = new Map<string, KeyObject>();
  const removed = [...previous.keys]
    .filter(([id]) => section?.keys.some((entry) => entry.id === id) !== true)
    .map(([, key]) => key);
  for (const [index, { id, file }] of (section?.keys ?? []).entries()) {
    const entry = `${sectionName}.keys[${index}]`;
    if (keys.has(id)) {
      throw new RangeError(`${entry}.id: it must be unique, but an earlier key has the same id`);
    }
    const key = readKey(`${entry}.file`, file);
    if (previous.keys.get(id)?.equals(key) === false) {
      const ifLeaked =
        sectionName === "delegation"
          ? ". Or, if the old key has leaked, change this id and write_key: it stays in use until then"
          : "";
      throw new RangeError(
        `${entry}.id: the key file has changed, but the id has not. Restore the old key, and add the new key under a new id${ifLeaked}`,
      );
    }
    if (removed.some((one) => one.equals(key)) && !previous.keys.has(id)) {
      // The new file may be late. Loading the old key under the new id would then lock that id.
      throw new RangeError(
        `${entry}.file: it still holds the key that this change removes. Write a new key to it`,
      );
    }
    keys.set(id, key);
  }
  const id = section?.write_key;
  if (id === undefined) return { keys, writeKey: undefined };
  const key = keys.get(id);
  if (key === undefined) {
    throw new RangeError(
      `${sectionName}.write_key: it must be the id of one of ${sectionName}.keys`,
    );
  }
  return { keys, writeKey: { id, key } };
}

/**
 * A single unreadable key turns delegation off, unless keys are in use. `init` always names a key,
 * and deployment scripts that do not know of it neither copy it nor make it readable.
 */
export function readDelegationKeys(
  section: KeySection = { keys: [] },
  previous: Keyring = NO_KEYS,
  path = ".",
): Keyring & { readonly notices?: readonly string[] } {
  const keys = resolveKeys(section.keys, path);
  try {
    return readKeyring({ ...section, keys }, previous, "delegation");
  } catch (error) {
    const isUnreadable = error instanceof RangeError && error.cause === "unreadable";
    if (!isUnreadable || previous.keys.size > 0 || keys.length > 1) throw error;
    return { ...NO_KEYS, notices: [`delegation tokens are turned off: ${error.message}`] };
  }
}

function readKey(field: string, path: string): KeyObject {
  let text: string;
  try {
    text = readSecretFile(path, KEY_FILE_BYTES_MAX);
  } catch (error) {
    if (!(error instanceof UnreadableFileError)) throw error;
    throw new RangeError(`${field}: it ${error.why}`, { cause: "unreadable" });
  }
  if (!KEY_IN_BASE64.test(text)) {
    throw new RangeError(
      `${field}: it must contain 32 bytes in base64 (44 characters), but has ${text.length} characters. Create a key with: openssl rand -base64 32`,
    );
  }
  return createSecretKey(text, "base64");
}
