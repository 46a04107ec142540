import { spawnSync } from "node:child_process";
import { copyFileSync, existsSync, readFileSync } from "node:fs";
import { fileURLToPath } from "node:url";

const FOLDER = fileURLToPath(new URL(".", import.meta.url));
const LOCK = `${FOLDER}package-lock.json`;
/** A copy of the lock file from when it was installed. */
const INSTALLED = `${FOLDER}node_modules/.coatcheck-lock`;

interface Manifest {
  readonly version: string;
  readonly dependencies: Readonly<Record<string, string>>;
}

/**
 * Installs the locked libraries, unless they are there. They are no dependencies of Coatcheck.
 * Returns false where they cannot be had.
 */
export function installRivals(): boolean {
  if (existsSync(INSTALLED) && readFileSync(INSTALLED, "utf8") === readFileSync(LOCK, "utf8")) {
    return true;
  }
  console.log("Installing the locked libraries of bench/compare (npm ci)");
  const args = ["ci", "--ignore-scripts", "--no-audit", "--no-fund"];
  const { status } = spawnSync("npm", args, { cwd: FOLDER, stdio: ["ignore", 2, 2] });
  if (status !== 0) return false;
  copyFileSync(LOCK, INSTALLED);
  return true;
}

/** Lists the libraries with the versions that are installed. */
export function installedVersions(): readonly string[] {
  const { dependencies } = readManifest("package.json");
  return Object.keys(dependencies).map((name) => {
    return `${name} ${readManifest(`node_modules/${name}/package.json`).version}`;
  });
}

function readManifest(path: string): Manifest {
  return JSON.parse(readFileSync(`${FOLDER}${path}`, "utf8")) as Manifest;
}
