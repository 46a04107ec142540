import { createHash } from "node:crypto";
import { mkdtempSync, rmSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";

import type { AuthorityOptions } from "#server/authority/create-authority.js";

import { SessionApi } from "../clients/session-api.js";
import { createAuthority } from "./authority.js";

/** The keys of a configuration, by their ids. The same id is the same key in every authority. */
interface Keys {
  readonly ids: readonly string[];
  readonly write?: string;
}

/** An authority whose keys can be changed while it runs. */
export interface KeyedAuthority {
  readonly address: string;
  readonly configurationPath: string;
  readonly api: SessionApi;
  readonly useKeys: (keys: Keys) => void;
  readonly close: () => Promise<void>;
}

/** Starts an authority with key files. Its default policy keeps two versions and allows recovery. */
export async function startKeyedAuthority(
  keys: Keys,
  options: AuthorityOptions,
): Promise<KeyedAuthority> {
  const folder = mkdtempSync(join(tmpdir(), "coatcheck-keys-"));
  const configurationPath = join(folder, "coatcheck.yaml");
  function configure({ ids, write }: Keys): void {
    const files = ids.map((id) => ({ id, file: join(folder, id) }));
    for (const { id, file } of files) {
      writeFileSync(file, `${createHash("sha256").update(id).digest("base64")}\n`);
    }
    const policies = { default: { history_versions: 2, recovery_window: "1h" } };
    const encryption = { keys: files, write_key: write };
    writeFileSync(configurationPath, JSON.stringify({ policies, encryption }));
  }
  configure(keys);
  const authority = await createAuthority({ ...options, configurationPath });
  const api = new SessionApi(authority.address);
  return {
    address: authority.address,
    configurationPath,
    api,
    useKeys: (next) => {
      configure(next);
      authority.reload();
    },
    close: async () => {
      api.close();
      await authority.close();
      rmSync(folder, { recursive: true });
    },
  };
}
