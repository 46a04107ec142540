import { createHash } from "node:crypto";
import { writeFileSync } from "node:fs";
import { join } from "node:path";

import type { Deployment } from "./deployment.ts";

/** Encryption keys by id. An id stands for the same key in every instance. */
export interface Keys {
  readonly ids: readonly string[];
  readonly write?: string | undefined;
}

/**
 * Writes the key files, and returns a configuration that encrypts with them. Its default policy
 * keeps two versions and allows recovery.
 */
export function keyedConfiguration(deployment: Deployment, keys: Keys): object {
  return {
    policies: { default: { history_versions: 2, recovery_window: "1h" } },
    encryption: keysSection(deployment, keys),
  };
}

/** Writes the key files, and returns an `encryption` or `delegation` section. */
export function keysSection(deployment: Deployment, { ids, write }: Keys): object {
  const folder = deployment.folder();
  const keys = ids.map((id) => ({ id, file: join(folder, id) }));
  for (const { id, file } of keys) {
    writeFileSync(file, `${createHash("sha256").update(id).digest("base64")}\n`);
  }
  return { keys, write_key: write };
}
