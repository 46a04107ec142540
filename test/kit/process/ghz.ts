import { spawnSync } from "node:child_process";
import { delimiter } from "node:path";

import { GHZ_MODULE } from "#server/cli/load/ghz.ts";

import { ROOT } from "./child.ts";

const INSTALL_FOLDER = `${ROOT}node_modules/.cache/ghz`;

let path: string | undefined;

/** Returns a PATH that has ghz, which it builds with Go if necessary. */
export function pathWithGhz(): string {
  if (path === undefined && installedGhz() === undefined) install();
  path ??= [process.env["PATH"], INSTALL_FOLDER].join(delimiter);
  return path;
}

/** Returns the command for ghz if it is on the PATH or was built earlier. */
export function installedGhz(): string | undefined {
  return ["ghz", `${INSTALL_FOLDER}/ghz`].find(
    (command) => spawnSync(command, ["--version"]).status === 0,
  );
}

function install(): void {
  process.stderr.write(`ghz is not on the PATH. Building it with: go install ${GHZ_MODULE}\n`);
  const env = { ...process.env, GOBIN: INSTALL_FOLDER };
  if (spawnSync("go", ["install", GHZ_MODULE], { env, stdio: ["ignore", 2, 2] }).status !== 0) {
    throw new Error(
      "Cannot build ghz. Install Go 1.23 or later, or put a binary from https://github.com/bojand/ghz/releases on the PATH",
    );
  }
}
