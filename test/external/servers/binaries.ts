import { spawnSync } from "node:child_process";
import { existsSync, rmSync } from "node:fs";
import { join } from "node:path";

import { ROOT } from "../../kit/process/child.ts";

const FOLDER = join(ROOT, "node_modules/.cache/coatcheck-servers");
const INSTALL_TIMEOUT_MS = 300_000;

/** A conda-forge package that contains a server program of the same name. */
interface ServerPackage {
  readonly program: string;
  readonly version: string;
}

/** The servers that are tested in addition to the one on the PATH. */
export const SERVERS: Readonly<Record<string, ServerPackage>> = {
  "valkey-9": { program: "valkey-server", version: "9.1.0" },
  "redis-8": { program: "redis-server", version: "8.8.0" },
  "redis-7": { program: "redis-server", version: "7.4.7" },
};

/** Installs a package from conda-forge unless it is cached, and returns the path of its server. */
export function installServer({ program, version }: ServerPackage): string {
  const folder = join(FOLDER, `${program}-${version}`);
  const server = join(folder, "bin", program);
  if (existsSync(server)) return server;
  const source = ["--override-channels", "--channel", "conda-forge", `${program}==${version}`];
  const { error, status } = spawnSync(
    "micromamba",
    ["create", "--yes", "--quiet", "--prefix", folder, ...source],
    { timeout: INSTALL_TIMEOUT_MS, stdio: ["ignore", 2, 2] },
  );
  if (status === 0) return server;
  rmSync(folder, { recursive: true, force: true });
  throw new Error(
    error !== undefined && "code" in error && error.code === "ENOENT"
      ? "micromamba is not on the PATH. Install it, or test a server that you already have by " +
          "running npm test with its path in COATCHECK_TEST_REDIS_SERVER"
      : `micromamba could not install ${program} ${version} from conda-forge`,
  );
}
